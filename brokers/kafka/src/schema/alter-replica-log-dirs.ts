export const alterReplicaLogDirsRequest = {
  versions: '1-2',
  flexible: '2+',
  fields: { dirs: [{ path: 'string', topics: [{ name: 'string', partitions: ['int32'] }] }] },
} as const;

export const alterReplicaLogDirsResponse = {
  versions: '1-2',
  flexible: '2+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    results: [{ topicName: 'string', partitions: [{ partitionIndex: 'int32', errorCode: 'int16' }] }],
  },
} as const;
