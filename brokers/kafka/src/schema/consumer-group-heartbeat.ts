export const consumerGroupHeartbeatRequest = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    groupId: 'string',
    memberId: 'string',
    memberEpoch: 'int32',
    instanceId: { type: 'string', nullable: '0+', default: null },
    rackId: { type: 'string', nullable: '0+', default: null },
    rebalanceTimeoutMs: { type: 'int32', default: -1 },
    subscribedTopicNames: { type: ['string'], nullable: '0+', default: null },
    subscribedTopicRegex: { type: 'string', versions: '1+', nullable: '1+', default: null },
    serverAssignor: { type: 'string', nullable: '0+', default: null },
    topicPartitions: { type: [{ topicId: 'uuid', partitions: ['int32'] }], nullable: '0+', default: null },
  },
} as const;

export const consumerGroupHeartbeatResponse = {
  versions: '0-1',
  flexible: '0+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+', default: null },
    memberId: { type: 'string', nullable: '0+', default: null },
    memberEpoch: 'int32',
    heartbeatIntervalMs: 'int32',
    assignment: {
      type: { topicPartitions: [{ topicId: 'uuid', partitions: ['int32'] }] },
      nullable: '0+',
      default: null,
    },
  },
} as const;
