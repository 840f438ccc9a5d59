export const unregisterBrokerRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: { brokerId: 'int32' },
} as const;

export const unregisterBrokerResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+' },
  },
} as const;
