import type { Storage } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { TOPIC_CONFIGS } from '../../src/admin/topic-config-table.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient } from '../support/core-client.ts';

const CREATE_TOPICS = 19;
const DESCRIBE = 32;
const ALTER = 33;
const INCREMENTAL = 44;
const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3];
const TOPIC = 2;
const BROKER = 4;

let client: CoreClient<Storage>;

beforeEach(async () => {
  client = new CoreClient({}, { storage: (await openNode()).storage });
  await client.storage.createTopic('t');
});

afterEach(() => client.storage.close());

async function create(name, configs) {
  const topic = { name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: entries(configs) };
  const answer = await client.call(CREATE_TOPICS, 5, { topics: [topic], timeoutMs: 1, validateOnly: false });
  return answer.topics[0];
}

const entries = (configs) => Object.entries(configs).map(([name, value]) => ({ name, value }));

async function incremental(configs, { name = 't', type = TOPIC, validateOnly = false, version = 1 } = {}) {
  const list = configs.map(([key, configOperation, value = null]) => ({ name: key, configOperation, value }));
  const resources = [{ resourceType: type, resourceName: name, configs: list }];
  return (await client.call(INCREMENTAL, version, { resources, validateOnly })).responses[0];
}

async function replace(configs, { name = 't', type = TOPIC, version = 2 } = {}) {
  const resources = [{ resourceType: type, resourceName: name, configs: entries(configs) }];
  return (await client.call(ALTER, version, { resources, validateOnly: false })).responses[0];
}

async function described(keys, { name = 't', type = TOPIC, version = 4 } = {}) {
  const resources = [{ resourceType: type, resourceName: name, configurationKeys: keys }];
  const request = { resources, includeSynonyms: version > 0, includeDocumentation: version > 2 };
  return (await client.call(DESCRIBE, version, request)).results[0].configs;
}

const values = async (...keys) => (await described(keys)).map(({ name, value }) => `${name}=${value}`);

describe('topic configs sent by well-known programs are accepted', () => {
  it.each([
    ['Kafka Streams, repartition', { 'cleanup.policy': 'delete', 'segment.bytes': '52428800', 'retention.ms': '-1' }],
    [
      'Kafka Streams, windowed changelog',
      { 'cleanup.policy': 'compact,delete', 'message.timestamp.type': 'CreateTime', 'retention.ms': '172800000' },
    ],
    [
      'Kafka Streams, versioned changelog',
      { 'cleanup.policy': 'compact', 'message.timestamp.type': 'CreateTime', 'min.compaction.lag.ms': '90000000' },
    ],
    [
      'ksqlDB, command topic',
      {
        'retention.ms': '-1',
        'cleanup.policy': 'delete',
        'min.insync.replicas': '1',
        'unclean.leader.election.enable': 'false',
      },
    ],
    ['Kafka Connect and Schema Registry', { 'cleanup.policy': 'compact' }],
    [
      'Debezium, schema history',
      { 'cleanup.policy': 'delete', 'retention.ms': '9223372036854775807', 'retention.bytes': '-1' },
    ],
    [
      'MirrorMaker, from a cluster with settings of its own',
      {
        'compression.type': 'producer',
        'flush.messages': '10000',
        'segment.index.bytes': '1048576',
        'message.format.version': '3.0-IV1',
        'min.cleanable.dirty.ratio': '0.01',
      },
    ],
  ])('%s', async (_, configs) => {
    expect(await create('new', configs)).toMatchObject({ errorCode: 0, errorMessage: null });
    // the configs are returned as they were set, for tools that compare them
    const shown = await described(Object.keys(configs), { name: 'new' });
    expect(Object.fromEntries(shown.map(({ name, value }) => [name, value]))).toEqual(configs);
    expect(shown.map(({ configSource }) => configSource)).toEqual(shown.map(() => 1));
  });
});

it.each([
  ['compression.type', 'brotli', /producer/],
  ['message.timestamp.type', 'AnyTime', /LogAppendTime/],
  ['min.insync.replicas', '2', /one replica/],
  ['remote.storage.enable', 'true', /archive-to/],
  ['no.such', '1', /no topic config no\.such/],
])('%s=%s is refused with the reason', async (name, value, reason) => {
  const refused = { errorCode: ERRORS.INVALID_CONFIG, errorMessage: expect.stringMatching(reason) };
  expect(await create('new', { [name]: value })).toMatchObject(refused);
  expect(await incremental([[name, SET, value]])).toMatchObject(refused);
  expect(await replace({ [name]: value })).toMatchObject(refused);
});

describe('IncrementalAlterConfigs', () => {
  it.each([0, 1])('version %i changes only the named configs', async (version) => {
    await incremental([['retention.bytes', SET, '5000']], { version });
    const changes = [
      ['retention.ms', SET, '1000'],
      ['min.insync.replicas', SET, '1'],
    ];
    expect(await incremental(changes, { version })).toMatchObject({ errorCode: 0, resourceName: 't' });
    expect(client.storage.topic('t').settings.retention).toEqual({ ms: 1000, bytes: 5000 });
    await incremental([
      ['retention.ms', DELETE],
      ['min.insync.replicas', DELETE],
    ]);
    expect(await described(['min.insync.replicas', 'retention.ms'])).toMatchObject([
      { value: '1', configSource: 5 },
      { value: '-1', configSource: 5 },
    ]);
  });

  it('appends to and subtracts from a list', async () => {
    await incremental([['cleanup.policy', APPEND, 'compact']]);
    expect(client.storage.topic('t').settings.cleanup).toBe('compact,delete');
    expect(await values('cleanup.policy')).toEqual(['cleanup.policy=delete,compact']);
    await incremental([['cleanup.policy', SUBTRACT, 'delete']]);
    expect(await values('cleanup.policy')).toEqual(['cleanup.policy=compact']);
  });

  it('changes a resource atomically, and changes nothing with validateOnly', async () => {
    const half = [
      ['retention.ms', SET, '1000'],
      ['retention.bytes', SET, 'many'],
    ];
    expect(await incremental(half)).toMatchObject({ errorCode: ERRORS.INVALID_CONFIG });
    expect(await incremental([['retention.ms', SET, '1000']], { validateOnly: true })).toMatchObject({ errorCode: 0 });
    expect(await values('retention.ms')).toEqual(['retention.ms=-1']);
  });

  // the codes are those of Apache Kafka 4.1 for the same request
  it.each([
    ['an unknown topic', [['retention.ms', SET, '1']], { name: 'nope' }, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['an invalid topic name', [['retention.ms', SET, '1']], { name: 'a/b' }, 'INVALID_TOPIC_EXCEPTION'],
    ['all topics', [['retention.ms', SET, '1']], { name: '' }, 'INVALID_REQUEST'],
    ['no value', [['retention.ms', SET]], {}, 'INVALID_REQUEST'],
    ['a number that is too small', [['retention.ms', SET, '-2']], {}, 'INVALID_CONFIG'],
    ['APPEND to a config that is not a list', [['retention.ms', APPEND, '1']], {}, 'INVALID_CONFIG'],
    ['DELETE of an unknown config', [['no.such', DELETE]], {}, 'NONE'],
    [
      'a config named twice',
      [
        ['retention.ms', SET, '1'],
        ['retention.ms', DELETE],
      ],
      {},
      'INVALID_REQUEST',
    ],
    ['an unknown resource type', [['a', SET, '1']], { type: 99 }, 'INVALID_REQUEST'],
    ['another broker', [['log.retention.ms', SET, '1']], { type: BROKER, name: '9' }, 'INVALID_REQUEST'],
    [
      'a change to a read-only broker config',
      [['num.partitions', SET, '3']],
      { type: BROKER, name: '1' },
      'INVALID_REQUEST',
    ],
    [
      'a read-only broker config set to its current value',
      [['num.partitions', SET, '1']],
      { type: BROKER, name: '1' },
      'NONE',
    ],
  ])('%s', async (_, configs, resource, error) => {
    expect((await incremental(configs, resource)).errorCode).toBe(ERRORS[error]);
  });
});

it('ListConfigResources lists the resources that have configs', async () => {
  const list = async (version, resourceTypes) => (await client.call(74, version, { resourceTypes })).configResources;
  const topic = { resourceName: 't', resourceType: TOPIC };
  const broker = { resourceName: '1', resourceType: BROKER };
  expect(await list(1, [])).toEqual([topic, broker]);
  expect(await list(1, [BROKER])).toEqual([broker]);
  expect(await list(0, [])).toEqual([]);
  expect(await client.call(74, 1, { resourceTypes: [99] })).toMatchObject({ errorCode: ERRORS.UNSUPPORTED_VERSION });
});

it('AlterConfigs resets omitted configs, but leaves a topic on its engine', async () => {
  await client.storage.createTopic('moved', { overrides: { engine: 'memory', retention: { bytes: 5000 } } });
  await incremental([['min.insync.replicas', SET, '1']], { name: 'moved' });
  for (const version of [0, 1, 2])
    expect(await replace({ 'retention.ms': '77' }, { name: 'moved', version })).toMatchObject({ errorCode: 0 });
  const { settings, origins, annotations } = client.storage.topic('moved');
  expect(settings.retention).toEqual({ ms: 77, bytes: -1 });
  expect(origins.engine).toBe('topic');
  expect(annotations).toBeUndefined();
});

it('altering an internal topic or altering without permission is refused', async () => {
  await client.storage.internalTopic('__groups');
  const change = [['retention.ms', SET, '1']];
  expect((await incremental(change, { name: '__groups' })).errorCode).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
  client.services.authorizer.authorize = (_, operation) => operation !== 'alter-configs';
  expect((await incremental(change)).errorCode).toBe(ERRORS.TOPIC_AUTHORIZATION_FAILED);
  expect((await replace({}, { type: BROKER, name: '1' })).errorCode).toBe(ERRORS.CLUSTER_AUTHORIZATION_FAILED);
});

describe('DescribeConfigs', () => {
  it('returns all configs for an empty or null list, each with type, source, synonyms and documentation', async () => {
    const all = await described(null);
    expect(await described([])).toEqual(all);
    expect(all.map(({ name }) => name)).toEqual(TOPIC_CONFIGS.filter((one) => !one.retired).map(({ name }) => name));
    for (const { documentation, configType } of all) {
      expect(documentation).toMatch(/./);
      expect(configType).toBeGreaterThan(0);
    }
    await incremental([['retention.ms', SET, '1000']]);
    expect(await described(['retention.ms'])).toMatchObject([
      {
        synonyms: [
          { name: 'retention.ms', value: '1000', source: 1 },
          { name: 'log.retention.ms', value: '-1', source: 5 },
        ],
      },
    ]);
  });

  it('says in version 0 whether a value is the default', async () => {
    await incremental([['retention.ms', SET, '1000']]);
    expect(await described(['retention.bytes', 'retention.ms'], { version: 0 })).toMatchObject([
      { isDefault: true },
      { isDefault: false },
    ]);
  });

  it('shows the settings of this broker', async () => {
    const shown = await described(null, { type: BROKER, name: '1' });
    const byName = Object.fromEntries(shown.map(({ name, value }) => [name, value]));
    expect(byName).toMatchObject({
      'default.replication.factor': '1',
      'num.partitions': '1',
      'auto.create.topics.enable': 'true',
      'log.retention.ms': '-1',
      'advertised.listeners': 'PLAINTEXT://broker.test:9092',
    });
    expect(shown.every(({ readOnly }) => readOnly)).toBe(true);
  });
});

it('refuses to describe more than 20,000 resources in one request', async () => {
  const resources = Array(20_001).fill({ resourceType: TOPIC, resourceName: 't', configurationKeys: null });
  const { results } = await client.call(DESCRIBE, 2, { resources, includeSynonyms: false });
  expect(new Set(results.map(({ errorCode }) => errorCode))).toEqual(new Set([ERRORS.INVALID_REQUEST]));
});
