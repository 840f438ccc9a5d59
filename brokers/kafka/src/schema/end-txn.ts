/** Version 5 is not supported: it belongs to version 2 of the transaction protocol (KIP-890). */
export const endTxnRequest = {
  versions: '0-4',
  flexible: '3+',
  fields: {
    transactionalId: 'string',
    producerId: 'int64',
    producerEpoch: 'int16',
    committed: 'bool',
  },
} as const;

export const endTxnResponse = {
  versions: '0-4',
  flexible: '3+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
  },
} as const;
