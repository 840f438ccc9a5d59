export const createDelegationTokenRequest = {
  versions: '1-3',
  flexible: '2+',
  fields: {
    ownerPrincipalType: { type: 'string', versions: '3+', nullable: '3+' },
    ownerPrincipalName: { type: 'string', versions: '3+', nullable: '3+' },
    renewers: [{ principalType: 'string', principalName: 'string' }],
    maxLifetimeMs: 'int64',
  },
} as const;

export const createDelegationTokenResponse = {
  versions: '1-3',
  flexible: '2+',
  fields: {
    errorCode: 'int16',
    principalType: 'string',
    principalName: 'string',
    tokenRequesterPrincipalType: { type: 'string', versions: '3+' },
    tokenRequesterPrincipalName: { type: 'string', versions: '3+' },
    issueTimestampMs: 'int64',
    expiryTimestampMs: 'int64',
    maxTimestampMs: 'int64',
    tokenId: 'string',
    hmac: 'bytes',
    throttleTimeMs: { type: 'int32', default: 0 },
  },
} as const;

export const renewDelegationTokenRequest = {
  versions: '1-2',
  flexible: '2+',
  fields: { hmac: 'bytes', renewPeriodMs: 'int64' },
} as const;

export const renewDelegationTokenResponse = {
  versions: '1-2',
  flexible: '2+',
  fields: { errorCode: 'int16', expiryTimestampMs: 'int64', throttleTimeMs: { type: 'int32', default: 0 } },
} as const;

export const expireDelegationTokenRequest = {
  versions: '1-2',
  flexible: '2+',
  fields: { hmac: 'bytes', expiryTimePeriodMs: 'int64' },
} as const;

export const expireDelegationTokenResponse = {
  versions: '1-2',
  flexible: '2+',
  fields: { errorCode: 'int16', expiryTimestampMs: 'int64', throttleTimeMs: { type: 'int32', default: 0 } },
} as const;

export const describeDelegationTokenRequest = {
  versions: '1-3',
  flexible: '2+',
  fields: { owners: { type: [{ principalType: 'string', principalName: 'string' }], nullable: '0+' } },
} as const;

export const describeDelegationTokenResponse = {
  versions: '1-3',
  flexible: '2+',
  fields: {
    errorCode: 'int16',
    tokens: [
      {
        principalType: 'string',
        principalName: 'string',
        tokenRequesterPrincipalType: { type: 'string', versions: '3+' },
        tokenRequesterPrincipalName: { type: 'string', versions: '3+' },
        issueTimestamp: 'int64',
        expiryTimestamp: 'int64',
        maxTimestamp: 'int64',
        tokenId: 'string',
        hmac: 'bytes',
        renewers: [{ principalType: 'string', principalName: 'string' }],
      },
    ],
    throttleTimeMs: { type: 'int32', default: 0 },
  },
} as const;
