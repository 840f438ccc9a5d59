import { shardOf } from '@robustmq/broker-common/internal/topics';
import { encodeBatch } from '@robustmq/core';
import { unsupportedApis } from '../../../brokers/kafka/src/api/unsupported-apis.ts';
import { fetchOne, produceTo } from '../../../brokers/kafka/test/support/requests.ts';
import { APIS, connectKafka } from './kafka-client.ts';
import {
  createTopic,
  createTopicWithRecord,
  delayed,
  isCreated,
  isDeleted,
  isWritten,
  longPoll,
  mustShow,
  Refused,
} from './row.ts';

const [TOPIC, BROKER, GROUP] = [2, 4, 32];
const [UNKNOWN_TOPIC, ELECTION_NOT_NEEDED] = [3, 84];
const [DESCRIBE, ALTER] = [['describe cluster'], ['alter cluster']];
const CONSUME = ['read topic', 'read group'];
const TRANSACT = 'write transactional-id';
/** The last version that identifies topics by name. */
const BY_NAME = { version: 12 };

/** Builds an access test row (see `row.ts`) for one Kafka request. `shows` is text that a listing must contain. */
function api(way, needs, request, { shows, version, tolerated, ...rest } = {}) {
  return {
    way,
    needs,
    ...rest,
    async use(a) {
      const answer = await a.client.call(way.split(',')[0], request(a), { version, tolerated });
      if (shows !== undefined) mustShow(answer, shows);
    },
  };
}

const asAdmin = async ({ site }, ...call) => (await site.admin(kafka)).call(...call);
const partition = (name, more) => [{ name, topicName: name, partitions: [{ partitionIndex: 0, ...more }] }];
const commit = (a) => ({
  groupId: a.group,
  generationIdOrMemberEpoch: -1,
  topics: partition('t-shared', { committedOffset: 0 }),
});
export const commitOffset = (a) => asAdmin(a, 'OffsetCommit', commit(a));

function produce(topic, { id }, headers = {}) {
  const record = {
    timestamp: Date.now(),
    key: null,
    value: Buffer.from(id),
    headers: Object.entries(headers).map(([key, value]) => ({ key, value: Buffer.from(value) })),
  };
  return produceTo(topic, { batch: Buffer.from(encodeBatch([record])) });
}

const recordsIn = ({ responses }) =>
  responses
    .flatMap(({ partitions }) => partitions.flatMap(({ records }) => records ?? []))
    .map((bytes) => Buffer.from(bytes).toString('latin1'))
    .join();

/**
 * Builds a row for a request that creates a topic automatically. Without the permission to create it, the topic stays
 * unknown, which counts as a refusal.
 */
const autoCreateRow = (way, needs, request) => ({
  way,
  needs,
  effect: isCreated,
  audit: 't-new-',
  async use(a) {
    await a.client.call(way.split(',')[0], request(a), { tolerated: [UNKNOWN_TOPIC] });
    if (!(await isCreated(a))) throw new Refused();
  },
});

const records = [
  api('Produce', ['write topic'], (a) => produce(a.sink, a), { ...BY_NAME, effect: isWritten }),
  {
    way: 'Produce, delayed',
    needs: ['write topic'],
    given: ['write topic later'],
    ...delayed((a, seconds) =>
      a.client.call('Produce', produce('later', a, { 'robust.to': a.topic, 'robust.delay': `${seconds}s` }), BY_NAME),
    ),
  },
  api('Fetch', ['read topic'], (a) => fetchOne(a.topic, 0), BY_NAME),
  {
    way: 'Fetch, waiting',
    needs: ['read topic'],
    prepare: createTopic,
    start: ({ client, topic, topicId }) =>
      longPoll(() => client.call('Fetch', fetchOne(topic, 0, { topicId, maxWaitMs: 60_000 })).then(recordsIn)),
  },
  {
    way: 'Fetch, of __consumer_offsets',
    needs: ['read topic __consumer_offsets', 'describe group', 'describe topic t-shared'],
    prepare: commitOffset,
    async use({ client, group }) {
      const request = fetchOne('__consumer_offsets', 0, { partition: shardOf(Buffer.from(group), 16) });
      mustShow(recordsIn(await client.call('Fetch', request, BY_NAME)), group);
    },
  },
  api('ListOffsets', ['describe topic'], (a) => ({ topics: partition(a.topic, { timestamp: -1 }) })),
  api('OffsetForLeaderEpoch', ['describe topic'], ({ topic }) => ({
    topics: [{ topic, partitions: [{ partition: 0 }] }],
  })),
  api('DeleteRecords', ['delete topic'], (a) => ({ topics: partition(a.topic, { offset: 1 }) }), {
    prepare: createTopicWithRecord,
    audit: 'DeleteRecords {',
    effect: async (a) => !(await a.hasRecordIn(a.topic)),
  }),
];

const resource = (resourceType, resourceName, configs) => ({ resources: [{ resourceType, resourceName, configs }] });
const SIZE = [{ name: 'max.message.bytes', value: '54321' }];
const newTopic = (a) => ({ topics: [{ name: a.newTopic, numPartitions: 1, replicationFactor: -1 }] });
const twoPartitions = (a) => ({ topics: [{ name: a.topic, count: 2 }] });
const validateOnly = (request) => (a) => ({ ...request(a), validateOnly: true });

const topics = [
  api('Metadata', ['describe topic'], (a) => ({ topics: [{ name: a.topic }] })),
  api('Metadata, of all topics', ['describe topic t-shared'], () => ({ topics: null }), { shows: 't-shared' }),
  api('DescribeTopicPartitions', ['describe topic'], (a) => ({ topics: [{ name: a.topic }] })),
  api(
    'DescribeTopicPartitions, of all topics',
    ['describe topic t-shared'],
    () => ({ cursor: { topicName: 't-shared', partitionIndex: 0 }, responsePartitionLimit: 1 }),
    { shows: 't-shared' },
  ),
  autoCreateRow('Metadata, of a new topic', ['create topic', 'describe topic'], (a) => ({
    topics: [{ name: a.newTopic }],
    allowAutoTopicCreation: true,
  })),
  api('CreateTopics', ['create topic'], newTopic, { effect: isCreated, audit: '"partitions":1' }),
  api('CreateTopics, validating', ['create topic'], validateOnly(newTopic)),
  api('DeleteTopics', ['delete topic'], (a) => ({ topics: [{ name: a.topic }] }), {
    prepare: createTopic,
    effect: isDeleted,
    audit: 'DeleteTopics',
  }),
  api('CreatePartitions', ['alter topic'], twoPartitions, {
    prepare: createTopic,
    audit: '"count":2',
    effect: (a) => a.shows(`topics/${a.topic}`, '"shardCount":2'),
  }),
  api('CreatePartitions, validating', ['alter topic'], validateOnly(twoPartitions)),
  api('DescribeConfigs', ['describe-configs topic'], (a) => resource(TOPIC, a.topic)),
  api('DescribeConfigs, of a broker', ['describe-configs cluster'], () => resource(BROKER, '1')),
  api('DescribeConfigs, of a group', ['describe-configs group'], () => resource(GROUP, 'g-queue')),
  ...['AlterConfigs', 'IncrementalAlterConfigs'].flatMap((name) => [
    api(name, ['alter-configs topic'], (a) => resource(TOPIC, a.topic, SIZE), {
      prepare: createTopic,
      audit: '54321',
      effect: (a) => a.shows(`topics/${a.topic}`, '"maxMessageBytes":54321'),
    }),
    api(
      `${name}, validating`,
      ['alter-configs topic'],
      validateOnly((a) => resource(TOPIC, a.topic, SIZE)),
    ),
  ]),
  api(
    'IncrementalAlterConfigs, of a group',
    ['alter-configs group'],
    (a) => resource(GROUP, a.group, [{ name: 'robust.order', value: 'key' }]),
    {
      audit: 'robust.order',
      effect: (a) => a.exists(`queues/${a.group}`),
    },
  ),
  api('ListConfigResources', [...DESCRIBE, 'describe topic t-shared'], () => ({ resourceTypes: [TOPIC] }), {
    shows: 't-shared',
  }),
  api('DescribeLogDirs', DESCRIBE, () => ({ topics: [] })),
  api(
    'ElectLeaders',
    [...ALTER, 'describe topic'],
    ({ topic }) => ({ topicPartitions: [{ topic, partitions: [0] }] }),
    {
      tolerated: [ELECTION_NOT_NEEDED],
    },
  ),
  api(
    'AlterPartitionReassignments',
    [...ALTER, 'describe topic'],
    (a) => ({ topics: partition(a.topic, { replicas: [1] }) }),
    {
      prepare: createTopic,
      audit: '"replicationFactor":1',
      async effect(a) {
        const { topics } = await asAdmin(a, 'Metadata', { topics: [{ name: a.topic }] });
        return topics[0].partitions[0].replicaNodes.length === 1;
      },
    },
  ),
  api('DescribeQuorum', DESCRIBE, () => ({ topics: partition('__cluster_metadata') })),
  api('ListPartitionReassignments', DESCRIBE, () => ({})),
];

const join = (a) => ({
  groupId: a.group,
  groupInstanceId: 'one',
  sessionTimeoutMs: 120_000,
  rebalanceTimeoutMs: 0,
  protocolType: 'consumer',
  protocols: [{ name: 'range' }],
});
const member = (a) => ({ groupId: a.group, ...a.member });
async function joinGroup(a) {
  const { memberId, generationId } = await asAdmin(a, 'JoinGroup', join(a));
  a.member = { memberId, generationId, groupInstanceId: 'one' };
}

const joinAsConsumer = (a) => ({
  groupId: a.group,
  memberId: 'one',
  rebalanceTimeoutMs: 120_000,
  subscribedTopicNames: ['t-shared'],
  topicPartitions: [],
});

const groups = [
  api('ConsumerGroupHeartbeat', ['read group', 'describe topic'], joinAsConsumer, {
    effect: (a) => a.exists(`groups/${a.group}`),
  }),
  api('ConsumerGroupDescribe', ['describe group', 'describe topic'], (a) => ({ groupIds: [a.group] }), {
    prepare: (a) => asAdmin(a, 'ConsumerGroupHeartbeat', joinAsConsumer(a)),
    shows: 't-shared',
  }),
  api('FindCoordinator', ['describe group'], (a) => ({ keyType: 0, coordinatorKeys: [a.group] })),
  api('FindCoordinator, of a transaction', ['describe transactional-id'], () => ({
    keyType: 1,
    coordinatorKeys: ['x-shared'],
  })),
  api('JoinGroup', ['read group'], join, { effect: (a) => a.exists(`groups/${a.group}`) }),
  api('SyncGroup', ['read group'], (a) => ({ ...member(a), protocolType: 'consumer', protocolName: 'range' }), {
    prepare: joinGroup,
  }),
  api('Heartbeat', ['read group'], member, { prepare: joinGroup }),
  api('LeaveGroup', ['read group'], (a) => ({ groupId: a.group, members: [a.member] }), { prepare: joinGroup }),
  api('OffsetCommit', CONSUME, commit, {
    audit: '"t-shared","partition":0,"offset":0',
    effect: (a) => a.exists(`groups/${a.group}`),
  }),
  api(
    'OffsetFetch',
    ['describe group', 'describe topic'],
    () => ({ groups: [{ groupId: 'g-shared', topics: null }] }),
    { shows: 't-shared' },
  ),
  api('DescribeGroups', ['describe group'], () => ({ groups: ['g-shared'] })),
  api('ListGroups', ['describe group'], () => ({}), { shows: 'g-shared' }),
  api('DeleteGroups', ['delete group'], (a) => ({ groupsNames: [a.group] }), {
    prepare: commitOffset,
    audit: 'DeleteGroups',
    effect: async (a) => !(await a.exists(`groups/${a.group}`)),
  }),
  api('OffsetDelete', ['delete group', 'read topic'], (a) => ({ groupId: a.group, topics: partition(a.topic) }), {
    prepare: commitOffset,
    audit: 't-shared',
  }),
];

const init = (a) => ({
  transactionalId: `x-${a.id}`,
  transactionTimeoutMs: 120_000,
  producerId: -1,
  producerEpoch: -1,
});
async function initProducer(a) {
  const { producerId, producerEpoch } = await asAdmin(a, 'InitProducerId', init(a));
  a.producer = { transactionalId: `x-${a.id}`, producerId, producerEpoch, groupId: a.group };
}
async function beginTransaction(a) {
  await initProducer(a);
  await asAdmin(a, 'AddOffsetsToTxn', a.producer);
}
const addPartition = ({ producer, sink }) => ({
  v3AndBelowTransactionalId: producer.transactionalId,
  v3AndBelowProducerId: producer.producerId,
  v3AndBelowProducerEpoch: producer.producerEpoch,
  v3AndBelowTopics: [{ name: sink, partitions: [0] }],
});
const firstPartition = ({ topic }) => [{ name: topic, partitionIndexes: [0] }];

const transactions = [
  api('InitProducerId', [TRANSACT], init),
  api('InitProducerId, idempotent', ['idempotent-write cluster'], (a) => ({ ...init(a), transactionalId: null })),
  api('AddPartitionsToTxn', [TRANSACT, 'write topic'], addPartition, { prepare: initProducer }),
  api('AddOffsetsToTxn', [TRANSACT, 'read group'], (a) => a.producer, { prepare: initProducer }),
  api('TxnOffsetCommit', [TRANSACT, ...CONSUME], (a) => ({ ...a.producer, ...commit(a) }), {
    prepare: beginTransaction,
  }),
  api('EndTxn', [TRANSACT], (a) => ({ ...a.producer, committed: true }), { prepare: beginTransaction }),
  api('DescribeTransactions', ['describe transactional-id'], () => ({ transactionalIds: ['x-shared'] })),
  api('ListTransactions', ['describe transactional-id'], () => ({}), { shows: 'x-shared' }),
  api('DescribeProducers', ['read topic'], (a) => ({ topics: firstPartition(a) })),
  api('WriteTxnMarkers, without an open transaction', [...ALTER, 'describe topic'], (a) => ({
    markers: [{ producerId: 1, topics: firstPartition(a) }],
  })),
];

const shareFetch = (a, more) => ({
  groupId: a.group,
  memberId: a.id,
  shareSessionEpoch: 0,
  maxBytes: 100_000,
  maxRecords: 1,
  batchSize: 1,
  topics: [{ topicId: a.topicId, partitions: [{ partitionIndex: 0 }] }],
  ...more,
});
const createTopicAndQueue = (a) => Promise.all([a.createTopic(), a.createQueue()]);
const createQueue = (a) => a.createQueue();

const shareGroups = [
  api('ShareGroupHeartbeat', ['read group', 'describe topic'], (a) => ({
    groupId: a.group,
    memberId: a.id,
    subscribedTopicNames: [a.topic],
  })),
  api('ShareGroupDescribe', ['describe group'], () => ({ groupIds: ['g-queue'] })),
  {
    way: 'ShareFetch',
    needs: CONSUME,
    prepare: createTopicAndQueue,
    start: (a) => longPoll(() => a.client.call('ShareFetch', shareFetch(a, { maxWaitMs: 60_000 })).then(recordsIn)),
  },
  {
    way: 'ShareAcknowledge',
    needs: CONSUME,
    prepare: (a) => createTopicAndQueue(a).then(() => a.write()),
    async start(a) {
      await a.client.call('ShareFetch', shareFetch(a, { maxWaitMs: 60_000 }));
      const partitions = [{ partitionIndex: 0, acknowledgementBatches: [{ acknowledgeTypes: [1] }] }];
      return () =>
        a.client.call(
          'ShareAcknowledge',
          shareFetch(a, { shareSessionEpoch: 1, topics: [{ topicId: a.topicId, partitions }] }),
        );
    },
  },
  api(
    'DescribeShareGroupOffsets',
    ['describe group', 'describe topic'],
    () => ({ groups: [{ groupId: 'g-queue', topics: null }] }),
    { shows: 't-failing' },
  ),
  api(
    'AlterShareGroupOffsets',
    CONSUME,
    (a) => ({ groupId: a.group, topics: partition(a.topic, { startOffset: 1 }) }),
    { prepare: createQueue, audit: 't-shared' },
  ),
  api(
    'DeleteShareGroupOffsets',
    ['delete group', 'read topic'],
    (a) => ({ groupId: a.group, topics: partition(a.topic) }),
    { prepare: createQueue, audit: 't-shared' },
  ),
];

const [LITERAL, READ, ALLOW, SHA_256] = [3, 3, 3, 1];
const acl = (a) => ({
  resourceType: TOPIC,
  resourceName: 'other',
  resourcePatternType: LITERAL,
  principal: `User:${a.id}`,
  host: '*',
  operation: READ,
  permissionType: ALLOW,
});
const aclFilter = (a) => ({
  resourceTypeFilter: TOPIC,
  patternTypeFilter: LITERAL,
  principalFilter: `User:${a.id}`,
  operation: READ,
  permissionType: ALLOW,
});
const hasAcl = (a) => a.shows(`rules/explain?user=${a.id}&name=other`, '"effect"');
const quota = (a) => ({
  entries: [{ entity: [{ entityType: 'user', entityName: a.id }], ops: [{ key: 'producer_byte_rate', value: 1000 }] }],
});
const credential = (a) => ({
  upsertions: [
    {
      name: a.id,
      mechanism: SHA_256,
      iterations: 4096,
      salt: Buffer.from('salt'),
      saltedPassword: Buffer.alloc(32, 'secret-of'),
    },
  ],
});

const access = [
  api('DescribeAcls', DESCRIBE, aclFilter),
  api('CreateAcls', ALTER, (a) => ({ creations: [acl(a)] }), { effect: hasAcl, audit: '"name":"other"' }),
  api('DeleteAcls', ALTER, (a) => ({ filters: [aclFilter(a)] }), {
    prepare: (a) => asAdmin(a, 'CreateAcls', { creations: [acl(a)] }),
    effect: async (a) => !(await hasAcl(a)),
    audit: '"name":"other"',
  }),
  api('DescribeClientQuotas', DESCRIBE, () => ({})),
  api('AlterClientQuotas', ALTER, quota, { effect: (a) => a.shows('quotas', a.id), audit: 'producer_byte_rate' }),
  api('AlterClientQuotas, validating', ALTER, validateOnly(quota)),
  api('DescribeUserScramCredentials', DESCRIBE, (a) => ({ users: [{ name: a.login.user }] })),
  api('AlterUserScramCredentials', ALTER, credential, { effect: (a) => a.shows('users', a.id), audit: '"user":"i' }),
];

export const kafka = {
  name: 'Kafka',
  connect: connectKafka,
  rows: [records, topics, groups, transactions, shareGroups, access].flat(),
  exempt: {
    'needed to log in': ['ApiVersions', 'SaslHandshake', 'SaslAuthenticate'],
    'any user may learn the brokers and the id of the cluster, as from Metadata': ['DescribeCluster'],
    'every user gets the same error': unsupportedApis.map(({ name }) => name),
  },
  registered: () => [...APIS.keys()],
  async prepare(site) {
    await commitOffset({ site, group: 'g-shared' });
    await initProducer({ site, id: 'shared' });
  },
};
