export const addRaftVoterRequest = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    clusterId: { type: 'string', nullable: '0+' },
    timeoutMs: 'int32',
    voterId: 'int32',
    voterDirectoryId: 'uuid',
    listeners: [{ name: 'string', host: 'string', port: 'uint16' }],
    ackWhenCommitted: { type: 'bool', versions: '1+', default: true },
  },
} as const;

export const addRaftVoterResponse = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+' },
  },
} as const;

export const removeRaftVoterRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: { clusterId: { type: 'string', nullable: '0+' }, voterId: 'int32', voterDirectoryId: 'uuid' },
} as const;

export const removeRaftVoterResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+' },
  },
} as const;
