const topicOffsets = {
  name: 'string',
  partitions: [
    {
      partitionIndex: 'int32',
      committedOffset: 'int64',
      committedLeaderEpoch: { type: 'int32', versions: '5+', default: -1 },
      metadata: { type: 'string', nullable: '0+' },
      errorCode: 'int16',
    },
  ],
} as const;

/** Version 10, which names topics by id, is not supported. Clients fall back to version 9. */
export const offsetFetchSchema = {
  key: 9,
  name: 'OffsetFetch',
  versions: '0-9',
  flexible: '6+',
  request: {
    groupId: { type: 'string', versions: '0-7' },
    topics: { type: [{ name: 'string', partitionIndexes: ['int32'] }], versions: '0-7', nullable: '2-7' },
    groups: {
      type: [
        {
          groupId: 'string',
          memberId: { type: 'string', versions: '9+', nullable: '9+', default: null },
          memberEpoch: { type: 'int32', versions: '9+', default: -1 },
          topics: { type: [{ name: 'string', partitionIndexes: ['int32'] }], nullable: '8+' },
        },
      ],
      versions: '8+',
    },
    requireStable: { type: 'bool', versions: '7+', default: false },
  },
  response: {
    throttleTimeMs: { type: 'int32', versions: '3+', default: 0 },
    topics: { type: [topicOffsets as typeof topicOffsets], versions: '0-7' },
    errorCode: { type: 'int16', versions: '2-7', default: 0 },
    groups: {
      type: [
        {
          groupId: 'string',
          topics: [topicOffsets as typeof topicOffsets],
          errorCode: { type: 'int16', default: 0 },
        },
      ],
      versions: '8+',
    },
  },
} as const;
