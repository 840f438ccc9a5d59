export const initializeShareGroupStateRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    groupId: 'string',
    topics: [{ topicId: 'uuid', partitions: [{ partition: 'int32', stateEpoch: 'int32', startOffset: 'int64' }] }],
  },
} as const;

export const initializeShareGroupStateResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    results: [
      {
        topicId: 'uuid',
        partitions: [
          { partition: 'int32', errorCode: 'int16', errorMessage: { type: 'string', nullable: '0+', default: null } },
        ],
      },
    ],
  },
} as const;

export const readShareGroupStateRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    groupId: 'string',
    topics: [{ topicId: 'uuid', partitions: [{ partition: 'int32', leaderEpoch: 'int32' }] }],
  },
} as const;

export const readShareGroupStateResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    results: [
      {
        topicId: 'uuid',
        partitions: [
          {
            partition: 'int32',
            errorCode: 'int16',
            errorMessage: { type: 'string', nullable: '0+', default: null },
            stateEpoch: 'int32',
            startOffset: 'int64',
            stateBatches: [
              { firstOffset: 'int64', lastOffset: 'int64', deliveryState: 'int8', deliveryCount: 'int16' },
            ],
          },
        ],
      },
    ],
  },
} as const;

export const writeShareGroupStateRequest = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    groupId: 'string',
    topics: [
      {
        topicId: 'uuid',
        partitions: [
          {
            partition: 'int32',
            stateEpoch: 'int32',
            leaderEpoch: 'int32',
            startOffset: 'int64',
            deliveryCompleteCount: { type: 'int32', versions: '1+', default: -1 },
            stateBatches: [
              { firstOffset: 'int64', lastOffset: 'int64', deliveryState: 'int8', deliveryCount: 'int16' },
            ],
          },
        ],
      },
    ],
  },
} as const;

export const writeShareGroupStateResponse = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    results: [
      {
        topicId: 'uuid',
        partitions: [
          { partition: 'int32', errorCode: 'int16', errorMessage: { type: 'string', nullable: '0+', default: null } },
        ],
      },
    ],
  },
} as const;

export const deleteShareGroupStateRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: { groupId: 'string', topics: [{ topicId: 'uuid', partitions: [{ partition: 'int32' }] }] },
} as const;

export const deleteShareGroupStateResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    results: [
      {
        topicId: 'uuid',
        partitions: [
          { partition: 'int32', errorCode: 'int16', errorMessage: { type: 'string', nullable: '0+', default: null } },
        ],
      },
    ],
  },
} as const;

export const readShareGroupStateSummaryRequest = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    groupId: 'string',
    topics: [{ topicId: 'uuid', partitions: [{ partition: 'int32', leaderEpoch: 'int32' }] }],
  },
} as const;

export const readShareGroupStateSummaryResponse = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    results: [
      {
        topicId: 'uuid',
        partitions: [
          {
            partition: 'int32',
            errorCode: 'int16',
            errorMessage: { type: 'string', nullable: '0+', default: null },
            stateEpoch: 'int32',
            leaderEpoch: 'int32',
            startOffset: 'int64',
            deliveryCompleteCount: { type: 'int32', versions: '1+', default: -1 },
          },
        ],
      },
    ],
  },
} as const;
