const assignment = {
  activeTasks: [{ subtopologyId: 'string', partitions: ['int32'] }],
  standbyTasks: [{ subtopologyId: 'string', partitions: ['int32'] }],
  warmupTasks: [{ subtopologyId: 'string', partitions: ['int32'] }],
} as const;

const taskOffset = { subtopologyId: 'string', partition: 'int32', offset: 'int64' } as const;

const topicInfo = {
  name: 'string',
  partitions: 'int32',
  replicationFactor: 'int16',
  topicConfigs: [{ key: 'string', value: 'string' }],
} as const;

export const streamsGroupHeartbeatSchema = {
  key: 88,
  name: 'StreamsGroupHeartbeat',
  versions: '0-0',
  flexible: '0+',
  request: {
    groupId: 'string',
    memberId: 'string',
    memberEpoch: 'int32',
    endpointInformationEpoch: 'int32',
    instanceId: { type: 'string', nullable: '0+', default: null },
    rackId: { type: 'string', nullable: '0+', default: null },
    rebalanceTimeoutMs: { type: 'int32', default: -1 },
    topology: {
      type: {
        epoch: 'int32',
        subtopologies: [
          {
            subtopologyId: 'string',
            sourceTopics: ['string'],
            sourceTopicRegex: ['string'],
            stateChangelogTopics: [topicInfo as typeof topicInfo],
            repartitionSinkTopics: ['string'],
            repartitionSourceTopics: [topicInfo as typeof topicInfo],
            copartitionGroups: [
              { sourceTopics: ['int16'], sourceTopicRegex: ['int16'], repartitionSourceTopics: ['int16'] },
            ],
          },
        ],
      },
      nullable: '0+',
      default: null,
    },
    activeTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    standbyTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    warmupTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    processId: { type: 'string', nullable: '0+', default: null },
    userEndpoint: { type: { host: 'string', port: 'uint16' }, nullable: '0+', default: null },
    clientTags: { type: [{ key: 'string', value: 'string' }], nullable: '0+', default: null },
    taskOffsets: { type: [taskOffset as typeof taskOffset], nullable: '0+', default: null },
    taskEndOffsets: { type: [taskOffset as typeof taskOffset], nullable: '0+', default: null },
    shutdownApplication: { type: 'bool', default: false },
  },
  response: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    errorMessage: { type: 'string', nullable: '0+', default: null },
    memberId: 'string',
    memberEpoch: 'int32',
    heartbeatIntervalMs: 'int32',
    acceptableRecoveryLag: 'int32',
    taskOffsetIntervalMs: 'int32',
    status: { type: [{ statusCode: 'int8', statusDetail: 'string' }], nullable: '0+', default: null },
    activeTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    standbyTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    warmupTasks: { type: [{ subtopologyId: 'string', partitions: ['int32'] }], nullable: '0+', default: null },
    endpointInformationEpoch: 'int32',
    partitionsByUserEndpoint: {
      type: [
        {
          userEndpoint: { host: 'string', port: 'uint16' },
          activePartitions: [{ topic: 'string', partitions: ['int32'] }],
          standbyPartitions: [{ topic: 'string', partitions: ['int32'] }],
        },
      ],
      nullable: '0+',
      default: null,
    },
  },
} as const;

export const streamsGroupDescribeSchema = {
  key: 89,
  name: 'StreamsGroupDescribe',
  versions: '0-0',
  flexible: '0+',
  request: { groupIds: ['string'], includeAuthorizedOperations: 'bool' },
  response: {
    throttleTimeMs: { type: 'int32', default: 0 },
    groups: [
      {
        errorCode: 'int16',
        errorMessage: { type: 'string', nullable: '0+', default: null },
        groupId: 'string',
        groupState: 'string',
        groupEpoch: 'int32',
        assignmentEpoch: 'int32',
        topology: {
          type: {
            epoch: 'int32',
            subtopologies: {
              type: [
                {
                  subtopologyId: 'string',
                  sourceTopics: ['string'],
                  repartitionSinkTopics: ['string'],
                  stateChangelogTopics: [topicInfo as typeof topicInfo],
                  repartitionSourceTopics: [topicInfo as typeof topicInfo],
                },
              ],
              nullable: '0+',
              default: null,
            },
          },
          nullable: '0+',
          default: null,
        },
        members: [
          {
            memberId: 'string',
            memberEpoch: 'int32',
            instanceId: { type: 'string', nullable: '0+', default: null },
            rackId: { type: 'string', nullable: '0+', default: null },
            clientId: 'string',
            clientHost: 'string',
            topologyEpoch: 'int32',
            processId: 'string',
            userEndpoint: { type: { host: 'string', port: 'uint16' }, nullable: '0+', default: null },
            clientTags: [{ key: 'string', value: 'string' }],
            taskOffsets: [taskOffset as typeof taskOffset],
            taskEndOffsets: [taskOffset as typeof taskOffset],
            assignment: assignment as typeof assignment,
            targetAssignment: assignment as typeof assignment,
            isClassic: 'bool',
          },
        ],
        authorizedOperations: { type: 'int32', default: -2147483648 },
      },
    ],
  },
} as const;
