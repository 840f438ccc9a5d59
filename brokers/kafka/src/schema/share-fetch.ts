import { shareAcknowledgeSchema } from './share-acknowledge.ts';

export const shareFetchSchema = {
  key: 78,
  name: 'ShareFetch',
  versions: '1-2',
  flexible: '0+',
  request: {
    groupId: { type: 'string', nullable: '0+', default: null },
    memberId: { type: 'string', nullable: '0+' },
    shareSessionEpoch: 'int32',
    maxWaitMs: 'int32',
    minBytes: 'int32',
    maxBytes: { type: 'int32', default: 0x7fffffff },
    maxRecords: 'int32',
    batchSize: 'int32',
    shareAcquireMode: { type: 'int8', versions: '2+', default: 0 },
    isRenewAck: { type: 'bool', versions: '2+', default: false },
    topics: shareAcknowledgeSchema.request.topics as typeof shareAcknowledgeSchema.request.topics,
    forgottenTopicsData: [{ topicId: 'uuid', partitions: ['int32'] }],
  },
  response: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+', default: null },
    acquisitionLockTimeoutMs: 'int32',
    responses: [
      {
        topicId: 'uuid',
        partitions: [
          {
            partitionIndex: 'int32',
            errorCode: 'int16',
            errorMessage: { type: 'string', nullable: '0+', default: null },
            acknowledgeErrorCode: 'int16',
            acknowledgeErrorMessage: { type: 'string', nullable: '0+', default: null },
            currentLeader: { leaderId: 'int32', leaderEpoch: 'int32' },
            records: 'records',
            acquiredRecords: [{ firstOffset: 'int64', lastOffset: 'int64', deliveryCount: 'int16' }],
          },
        ],
      },
    ],
    nodeEndpoints: [
      { nodeId: 'int32', host: 'string', port: 'int32', rack: { type: 'string', nullable: '0+', default: null } },
    ],
  },
} as const;
