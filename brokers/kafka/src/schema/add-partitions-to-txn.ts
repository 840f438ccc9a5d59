/** Later versions are used only between Kafka's brokers. */
export const addPartitionsToTxnRequest = {
  versions: '0-3',
  flexible: '3+',
  fields: {
    v3AndBelowTransactionalId: 'string',
    v3AndBelowProducerId: 'int64',
    v3AndBelowProducerEpoch: 'int16',
    v3AndBelowTopics: [{ name: 'string', partitions: ['int32'] }],
  },
} as const;

export const addPartitionsToTxnResponse = {
  versions: '0-3',
  flexible: '3+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    resultsByTopicV3AndBelow: [
      { name: 'string', resultsByPartition: [{ partitionIndex: 'int32', partitionErrorCode: 'int16' }] },
    ],
  },
} as const;
