import { StorageError } from '@robustmq/core';
import { STORAGE_CODES } from '@robustmq/core/internal/runtime';
import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { STORAGE_TO_KAFKA } from '../../src/storage-errors.ts';
import { CoreClient } from '../support/core-client.ts';

const KEYS = {
  Metadata: 3,
  FindCoordinator: 10,
  ApiVersions: 18,
  CreateTopics: 19,
  DeleteTopics: 20,
  InitProducerId: 22,
  DescribeConfigs: 32,
  DescribeCluster: 60,
} as const;

const NO_ID = '00000000-0000-0000-0000-000000000000';

describe('ApiVersions', () => {
  it('lists the supported APIs', async () => {
    const answer = await new CoreClient().call(KEYS.ApiVersions, 4, {
      clientSoftwareName: 'x',
      clientSoftwareVersion: '1',
    });
    expect(answer).toMatchObject({ errorCode: 0 });
    expect(answer.apiKeys).toContainEqual({ apiKey: 1, minVersion: 4, maxVersion: 17 });
  });

  it('answers an unknown newer version in version 0, and keeps the connection open', async () => {
    const client = new CoreClient();
    const frame = client.frame(KEYS.ApiVersions, 0, {});
    frame.writeInt16BE(99, 6);
    client.connection.receive(frame);
    expect(await client.answer(KEYS.ApiVersions, 0)).toMatchObject({
      errorCode: ERRORS.UNSUPPORTED_VERSION,
      apiKeys: [{ apiKey: KEYS.ApiVersions, minVersion: 0, maxVersion: 4 }],
    });
    expect(client.closed).toBeUndefined();
  });

  it('refuses an invalid client software name or version', async () => {
    const answer = await new CoreClient().call(KEYS.ApiVersions, 3, {
      clientSoftwareName: '',
      clientSoftwareVersion: '-',
    });
    expect(answer).toMatchObject({ errorCode: ERRORS.INVALID_REQUEST });
  });
});

describe('Metadata', () => {
  const request = (names: readonly string[] | null, allowAutoTopicCreation = false) => ({
    topics: names?.map((name) => ({ name, topicId: NO_ID })) ?? null,
    allowAutoTopicCreation,
  });

  it.each([0, 1, 4, 9, 13])('version %i describes node, topics and leaders', async (version) => {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t', { overrides: { shards: 2 } });
    client.storage.shard(topic, 1).unavailable = new StorageError('NODE_DOWN', 'down');
    expect(await client.call(KEYS.Metadata, version, request(['t']))).toMatchObject({
      brokers: [{ nodeId: 1, host: 'broker.test', port: 9092 }],
      topics: [
        {
          errorCode: 0,
          name: 't',
          topicId: version >= 10 ? topic.id : NO_ID,
          partitions: [
            { errorCode: 0, partitionIndex: 0, leaderId: 1, leaderEpoch: version >= 7 ? 5 : -1 },
            { errorCode: ERRORS.LEADER_NOT_AVAILABLE, partitionIndex: 1, leaderId: -1 },
          ],
        },
      ],
    });
  });

  it('returns all topics for an empty list in version 0; later versions return all for null and none for an empty list', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('a');
    await client.storage.createTopic('b');
    const names = async (version: number, topics: readonly string[] | null) =>
      ((await client.call(KEYS.Metadata, version, request(topics))).topics as { name: string }[]).map(
        ({ name }) => name,
      );
    expect(await names(0, [])).toEqual(['a', 'b']);
    expect(await names(5, null)).toEqual(['a', 'b']);
    expect(await names(5, [])).toEqual([]);
  });

  it('auto-creates a topic only if both the request and the broker allow it', async () => {
    const client = new CoreClient();
    const code = async (names: readonly string[], allow: boolean) =>
      ((await client.call(KEYS.Metadata, 5, request(names, allow))).topics as { errorCode: number }[])[0]?.errorCode;
    expect(await code(['new'], false)).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
    expect(await code(['new'], true)).toBe(0);
    for (const allow of [true, false]) expect(await code(['no/name'], allow)).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
    client.storage.autoCreate = false;
    expect(await code(['other'], true)).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
  });

  it('finds topics by id, and returns their authorized operations', async () => {
    const client = new CoreClient({ authorize: (_, operation) => operation !== 'delete' });
    const topic = await client.storage.createTopic('t');
    const unknown = '12345678-1234-4234-8234-123456789012';
    const topics = [topic.id, unknown].map((topicId) => ({ name: null, topicId }));
    expect(await client.call(KEYS.Metadata, 12, { topics, includeTopicAuthorizedOperations: true })).toMatchObject({
      topics: [
        { errorCode: 0, name: 't', topicAuthorizedOperations: 0b1101_1011_1000 },
        { errorCode: ERRORS.UNKNOWN_TOPIC_ID, name: null, topicId: unknown },
      ],
    });
  });

  it('answers once for a topic that is named twice', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t');
    expect((await client.call(KEYS.Metadata, 9, request(['t', 't']))).topics).toHaveLength(1);
  });

  it('omits topics that the client may not describe from the list', async () => {
    const client = new CoreClient({
      authorize: (_, __, resource) => resource.type !== 'topic' || resource.name !== 'secret',
    });
    await client.storage.createTopic('secret');
    await client.storage.createTopic('open');
    expect((await client.call(KEYS.Metadata, 5, request(null))).topics).toMatchObject([{ name: 'open' }]);
    expect((await client.call(KEYS.Metadata, 5, request(['secret']))).topics).toMatchObject([
      { errorCode: ERRORS.TOPIC_AUTHORIZATION_FAILED },
    ]);
  });
});

describe('CreateTopics and DeleteTopics', () => {
  const createRequest = (topic: object) => ({
    topics: [{ name: 't', numPartitions: -1, replicationFactor: -1, assignments: [], configs: [], ...topic }],
    timeoutMs: 1000,
    validateOnly: false,
  });
  const config = (name: string, value: string | null) => createRequest({ configs: [{ name, value }] });

  it.each([2, 4, 5, 7])('version %i creates a topic with its configs', async (version) => {
    const client = new CoreClient();
    const request = createRequest({
      numPartitions: 3,
      replicationFactor: 1,
      configs: [{ name: 'retention.ms', value: '1234' }],
    });
    expect(await client.call(KEYS.CreateTopics, version, request)).toMatchObject({
      topics: [{ name: 't', errorCode: 0, errorMessage: null }],
    });
    expect(client.storage.topic('t')).toMatchObject({ shards: 3, settings: { retention: { ms: 1234 } } });
  });

  it.each([
    ['a duplicate name', { topics: [...createRequest({}).topics, ...createRequest({}).topics] }, 'INVALID_REQUEST'],
    ['no partitions', createRequest({ numPartitions: 0 }), 'INVALID_PARTITIONS'],
    ['two replicas', createRequest({ replicationFactor: 2 }), 'INVALID_REPLICATION_FACTOR'],
    [
      'an assignment to an unknown node',
      createRequest({ assignments: [{ partitionIndex: 0, brokerIds: [9] }] }),
      'INVALID_REPLICA_ASSIGNMENT',
    ],
    [
      'both assignments and a partition count',
      createRequest({ numPartitions: 1, assignments: [{ partitionIndex: 0, brokerIds: [1] }] }),
      'INVALID_REQUEST',
    ],
    ['a bad name', createRequest({ name: 'no/name' }), 'INVALID_TOPIC_EXCEPTION'],
    ['an unknown config', config('no.such.config', '1'), 'INVALID_CONFIG'],
    ['a bad number', config('retention.ms', 'soon'), 'INVALID_CONFIG'],
    ['a number out of range', config('retention.ms', '-2'), 'INVALID_CONFIG'],
    ['a bad policy', config('cleanup.policy', 'burn'), 'INVALID_CONFIG'],
    ['no engine', config('robustmq.engine', ''), 'INVALID_CONFIG'],
  ] as const)('refuses %s with a message', async (_, request, error) => {
    const client = new CoreClient();
    const answer = await client.call(KEYS.CreateTopics, 5, { timeoutMs: 1000, validateOnly: false, ...request });
    expect(answer).toMatchObject({ topics: [{ errorCode: ERRORS[error], errorMessage: expect.stringMatching(/./) }] });
    expect([...client.storage.topics()]).toEqual([]);
  });

  it('responds to a topic name of maximum string length', async () => {
    const client = new CoreClient();
    const name = 'é'.repeat(16_383);
    expect(await client.call(KEYS.CreateTopics, 4, createRequest({ name }))).toMatchObject({
      topics: [{ name, errorCode: ERRORS.INVALID_TOPIC_EXCEPTION }],
    });
    expect(await client.call(KEYS.Metadata, 8, { topics: [{ name }], allowAutoTopicCreation: true })).toMatchObject({
      topics: [{ name, errorCode: ERRORS.INVALID_TOPIC_EXCEPTION }],
    });
  });

  it('accepts assignments to this node, both cleanup policies, and null for the default', async () => {
    const client = new CoreClient();
    const assignments = [1, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1] }));
    const configs = [
      { name: 'cleanup.policy', value: 'delete, compact' },
      { name: 'retention.bytes', value: null },
      { name: 'retention.ms', value: '9223372036854775807' },
      { name: 'robustmq.engine', value: 'cold' },
    ];
    await client.call(KEYS.CreateTopics, 5, createRequest({ assignments, configs }));
    expect(client.storage.topic('t')).toMatchObject({
      shards: 2,
      settings: { cleanup: 'compact,delete', engine: 'cold', retention: { ms: Number.MAX_SAFE_INTEGER } },
    });
  });

  it('creates nothing with validateOnly', async () => {
    const client = new CoreClient();
    expect(await client.call(KEYS.CreateTopics, 5, { ...createRequest({}), validateOnly: true })).toMatchObject({
      topics: [{ errorCode: 0, numPartitions: 1 }],
    });
    expect([...client.storage.topics()]).toEqual([]);
  });

  it('deletes nothing that is named twice, or by both name and id', async () => {
    const client = new CoreClient();
    const { id } = await client.storage.createTopic('a');
    const remove = async (...topics: object[]) =>
      (await client.call(KEYS.DeleteTopics, 6, { topics, timeoutMs: 1 })).responses;
    const refused = [{ errorCode: ERRORS.INVALID_REQUEST }];
    expect(await remove({ name: 'a', topicId: NO_ID }, { name: 'a', topicId: NO_ID })).toMatchObject(refused);
    expect(await remove({ name: 'a', topicId: id })).toMatchObject(refused);
    expect(await remove({ name: null, topicId: NO_ID })).toMatchObject(refused);
    expect(client.storage.topic('a')).toBeDefined();
  });

  it('deletes by name and by id, but not internal topics', async () => {
    const client = new CoreClient();
    const { id } = await client.storage.createTopic('a');
    await client.storage.createTopic('b');
    await client.storage.createTopic('__groups');
    expect(await client.call(KEYS.DeleteTopics, 1, { topicNames: ['b', 'c', '__groups'], timeoutMs: 1 })).toMatchObject(
      {
        responses: [
          { name: 'b', errorCode: 0 },
          { name: 'c', errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION },
          { name: '__groups', errorCode: ERRORS.INVALID_TOPIC_EXCEPTION },
        ],
      },
    );
    const byId = { topics: [{ name: null, topicId: id }], timeoutMs: 1 };
    expect(await client.call(KEYS.DeleteTopics, 6, byId)).toMatchObject({ responses: [{ name: 'a', errorCode: 0 }] });
    expect(await client.call(KEYS.DeleteTopics, 6, byId)).toMatchObject({
      responses: [{ name: null, errorCode: ERRORS.UNKNOWN_TOPIC_ID }],
    });
    expect([...client.storage.topics()].map(({ name }) => name)).toEqual(['__groups']);
  });
});

describe('other admin APIs', () => {
  it('InitProducerId gives out a new id each time, and none for an empty transactional id', async () => {
    const client = new CoreClient();
    const initProducerId = (transactionalId: string | null) =>
      client.call(KEYS.InitProducerId, 4, { transactionalId, transactionTimeoutMs: 1 });
    expect(await initProducerId(null)).toMatchObject({ errorCode: 0, producerId: 1000, producerEpoch: 0 });
    expect(await initProducerId(null)).toMatchObject({ errorCode: 0, producerId: 1001, producerEpoch: 0 });
    expect(await initProducerId('')).toMatchObject({ errorCode: ERRORS.INVALID_REQUEST, producerId: -1 });
  });

  it('FindCoordinator answers for groups and transactions', async () => {
    const client = new CoreClient();
    expect(await client.call(KEYS.FindCoordinator, 1, { key: 'g' })).toMatchObject({
      errorCode: 0,
      nodeId: 1,
      host: 'broker.test',
      port: 9092,
    });
    const wrong = await client.call(KEYS.FindCoordinator, 4, { coordinatorKeys: ['a\0b', 'é'.repeat(251)] });
    expect(wrong).toMatchObject({
      coordinators: [
        { errorCode: ERRORS.INVALID_GROUP_ID, errorMessage: 'a group id cannot contain U+0000' },
        { errorCode: ERRORS.INVALID_GROUP_ID, errorMessage: 'a group id can have up to 500 bytes, not 502' },
      ],
    });
    expect(await client.call(KEYS.FindCoordinator, 4, { keyType: 1, coordinatorKeys: ['tx'] })).toMatchObject({
      coordinators: [{ key: 'tx', errorCode: 0, nodeId: 1 }],
    });
  });

  it('DescribeConfigs shows topic configs under Kafka’s names, with the source of each value', async () => {
    const client = new CoreClient();
    await client.storage.createTopic('t', { overrides: { retention: { ms: 77 } } });
    const resources = [
      { resourceType: 2, resourceName: 't', configurationKeys: ['retention.ms', 'robustmq.engine'] },
      { resourceType: 2, resourceName: 'nope', configurationKeys: null },
      { resourceType: 4, resourceName: '1', configurationKeys: null },
      { resourceType: 8, resourceName: 'x', configurationKeys: null },
    ];
    const answer = await client.call(KEYS.DescribeConfigs, 4, { resources, includeSynonyms: true });
    expect(answer.results).toMatchObject([
      {
        errorCode: 0,
        configs: [
          { name: 'retention.ms', value: '77', configSource: 1 },
          { name: 'robustmq.engine', value: 'fake', configSource: 5, synonyms: [{ source: 5 }] },
        ],
      },
      { errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION },
      {
        errorCode: 0,
        configs: expect.arrayContaining([expect.objectContaining({ name: 'num.partitions', value: '1' })]),
      },
      { errorCode: ERRORS.INVALID_REQUEST },
    ]);
  });

  it('DescribeCluster names this node', async () => {
    const client = new CoreClient();
    expect(await client.call(KEYS.DescribeCluster, 1, { includeClusterAuthorizedOperations: false })).toMatchObject({
      errorCode: 0,
      clusterId: 'core-test',
      controllerId: 1,
      brokers: [{ brokerId: 1, host: 'broker.test', port: 9092 }],
    });
    expect(await client.call(KEYS.DescribeCluster, 0, { includeClusterAuthorizedOperations: true })).toMatchObject({
      clusterAuthorizedOperations: 0b1_1111_1010_0000,
    });
    const controllers = { includeClusterAuthorizedOperations: false, endpointType: 2 };
    expect(await client.call(KEYS.DescribeCluster, 1, controllers)).toMatchObject({
      errorCode: ERRORS.MISMATCHED_ENDPOINT_TYPE,
    });
  });
});

describe('storage errors', () => {
  it('each map to a Kafka error code, and retryable ones to a code that clients retry', () => {
    /** The codes that kafkajs, librdkafka and the Java client all retry. */
    const retried = new Set([
      ...['CORRUPT_MESSAGE', 'UNKNOWN_TOPIC_OR_PARTITION', 'LEADER_NOT_AVAILABLE', 'NOT_LEADER_OR_FOLLOWER'],
      ...['REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS', 'KAFKA_STORAGE_ERROR'],
    ]);
    for (const [code, { retryable }] of Object.entries(STORAGE_CODES)) {
      const kafkaError = STORAGE_TO_KAFKA[code as keyof typeof STORAGE_CODES];
      expect(ERRORS[kafkaError], code).toBeDefined();
      if (retryable) expect(retried, code).toContain(kafkaError);
    }
  });
});
