/**
 * Regression tests for bugs in other Kafka-compatible brokers, by GitHub issue number. Tests for login bugs are in
 * `access/sasl.long.test.ts`.
 */
import { encodeBatch } from '@robustmq/core';
import { patchMaxTimestamp, writeCrc } from '@robustmq/core/internal/batch';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { Nodes } from '../../../core/test/cluster/nodes.ts';
import { ERRORS } from '../src/error-codes.ts';
import { makeBatch } from './support/batch.ts';
import { decodeResponse } from './support/core-client.ts';
import { RawClient } from './support/raw-client.ts';
import { fetchOne, produceTo } from './support/requests.ts';
import { runBrokerOver } from './support/run-broker.ts';

const nodes = new Nodes();
const running = new Map();
let topics = 0;

beforeAll(async () => {
  for (const id of [1, 2]) {
    const { storage } = await nodes.start(id, { traits: { zone: `zone-${id}` } });
    const one = await runBrokerOver(storage, {}, { node: { id, clusterId: 'two' } });
    // a node announces these addresses when it listens on all interfaces and has no `advertised` setting
    await storage.announce([
      { setting: 'brokers.kafka.port', host: '0.0.0.0', port: one.port },
      { setting: 'cluster.port', host: `node-${id}.test`, port: 9645 },
    ]);
    running.set(id, one);
  }
  await vi.waitUntil(async () => (await call(3, 1, { topics: [] })).brokers.length === 2, POLL_OPTIONS);
});

afterAll(async () => {
  for (const { broker } of running.values()) await broker.close();
  await nodes.close();
});

const POLL_OPTIONS = { timeout: 20_000, interval: 10 };

async function call(apiKey, version, message, node = 1) {
  const client = await RawClient.connect(running.get(node).port);
  client.send(apiKey, version, message);
  return decodeResponse(await client.frame().finally(() => client.close()), apiKey, version);
}

async function create(set = {}, more = {}) {
  const configs = Object.entries(set).map(([name, value]) => ({ name, value }));
  const topic = { name: `t${topics++}`, numPartitions: -1, replicationFactor: -1, assignments: [], configs, ...more };
  return (await call(19, 5, { topics: [topic], timeoutMs: 1, validateOnly: false })).topics[0];
}

/** Creates a topic with one partition, and waits until the partition's owner serves it. */
async function createPartition(configs = {}) {
  const { name } = await create(configs);
  const { storage } = running.get(1);
  const callNode = (...request) => call(...request, storage.ownerOf(storage.topic(name), 0).node);
  const at = async (timestamp) => {
    const asked = [{ name, partitions: [{ partitionIndex: 0, timestamp }] }];
    return (await callNode(2, 1, { replicaId: -1, topics: asked })).topics[0].partitions[0];
  };
  const produce = async (batch) =>
    (await callNode(0, 8, produceTo(name, { batch }))).responses[0].partitionResponses[0];
  await expect.poll(() => at(-1), POLL_OPTIONS).toMatchObject({ errorCode: 0 });
  return { name, ask: callNode, at, produce };
}

const valuesOf = ({ configs }) => Object.fromEntries(configs.map(({ name, value }) => [name, value]));
const batchAt = (...times) => encodeBatch(times.map((timestamp) => ({ timestamp, key: null, value: null })));

async function configsOf(resourceType, resourceName) {
  const resources = [{ resourceType, resourceName, configurationKeys: null }];
  return valuesOf((await call(32, 1, { resources, includeSynonyms: false })).results[0]);
}

describe('a topic is created', () => {
  test.each([
    ['redpanda-data/redpanda#135', { 'min.insync.replicas': '2', 'flush.messages': '1', 'flush.ms': '0' }, {}],
    ['redpanda-data/redpanda#292, with all defaults', {}, {}],
    [
      'redpanda-data/redpanda#4149',
      { 'unclean.leader.election.enable': 'true', preallocate: 'true', 'segment.jitter.ms': '10' },
      {},
    ],
    ['redpanda-data/redpanda#10379', { 'min.insync.replicas': '2' }, { numPartitions: 3, replicationFactor: 2 }],
    ['karafka/karafka-web#450', { 'retention.ms': '3600000', 'segment.ms': '86400000' }, {}],
    ['redpanda-data/redpanda#998', { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1' }, {}],
    [
      'with disk tuning configs',
      { 'compression.type': 'lz4', 'file.delete.delay.ms': '0', 'local.retention.ms': '1' },
      {},
    ],
    ['with a default config from Kafka 3', { 'message.downconversion.enable': 'true' }, {}],
  ])('%s', async (_, configs, more) => {
    const created = await create(configs, more);
    expect(created).toMatchObject({ errorCode: 0, errorMessage: null });
    expect(await configsOf(2, created.name)).toMatchObject(configs);
  });

  test('redpanda-data/redpanda#16578: and the response lists all its configs', async () => {
    const created = await create();
    expect(valuesOf(created)).toEqual(await configsOf(2, created.name));
  });

  test('but not with max.compaction.lag.ms below min.compaction.lag.ms', async () => {
    const created = await create({ 'min.compaction.lag.ms': '2', 'max.compaction.lag.ms': '1' });
    expect(created.errorCode).toBe(ERRORS.INVALID_CONFIG);
  });

  test.each([
    ['before', [ERRORS.INVALID_TIMESTAMP, 0]],
    ['after', [0, ERRORS.INVALID_TIMESTAMP]],
    ['difference', [ERRORS.INVALID_TIMESTAMP, ERRORS.INVALID_TIMESTAMP]],
  ])('with message.timestamp.%s.max.ms, which applies to each record that has a timestamp', async (side, expected) => {
    const { produce } = await createPartition({ [`message.timestamp.${side}.max.ms`]: '3600000' });
    const now = Date.now();
    const codes = [];
    for (const time of [now - 7_200_000, now + 7_200_000, now - 1000, -1])
      codes.push((await produce(batchAt(now, time, now))).errorCode);
    expect(codes).toEqual([...expected, 0, 0]);
  });

  test('redpanda-data/redpanda#1460: and grown with an assignment to any brokers of the cluster', async () => {
    const to = (...lists) => ({
      assignments: lists.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
    });
    const created = await create({}, to([2, 1], [1, 2]));
    expect(created).toMatchObject({ errorCode: 0, numPartitions: 2 });
    const grow = { topics: [{ name: created.name, count: 3, ...to([2, 1]) }], timeoutMs: 1, validateOnly: false };
    expect((await call(37, 1, grow)).results).toMatchObject([{ errorCode: 0 }]);
    for (const wrong of [to([3]), to([2, 2]), to([]), to([1], [1, 2])])
      expect((await create({}, wrong)).errorCode).toBe(ERRORS.INVALID_REPLICA_ASSIGNMENT);
    expect((await create({ 'robustmq.engine': 'disk' }, to([1, 2]))).errorCode).toBe(ERRORS.INVALID_REPLICATION_FACTOR);
  });
});

describe('admin tools see', () => {
  test('each broker with its zone as rack, and with a non-wildcard address', async () => {
    const brokers = [
      { host: '127.0.0.1', rack: 'zone-1' },
      { host: 'node-2.test', port: running.get(2).port, rack: 'zone-2' },
    ];
    expect(await call(3, 1, { topics: [] })).toMatchObject({ brokers });
    expect(await call(60, 0, { includeClusterAuthorizedOperations: false })).toMatchObject({ brokers });
    expect((await call(74, 1, { resourceTypes: [4] })).configResources).toHaveLength(2);
  });

  test('redpanda-data/redpanda#1276: whether topics are auto-created', async () => {
    expect(await configsOf(4, '1')).toMatchObject({ 'auto.create.topics.enable': 'true' });
  });

  test('redpanda-data/redpanda#903: each partition in the log dirs of one broker, so that sizes add up', async () => {
    const { name } = await create({}, { numPartitions: 4 });
    const request = { topics: [{ topic: name, partitions: [0, 1, 2, 3] }] };
    const listed = async () =>
      (await Promise.all([1, 2].map((node) => call(35, 1, request, node))))
        .flatMap(({ results }) => results.flatMap((dir) => dir.topics))
        .flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex))
        .toSorted();
    await expect.poll(() => running.get(2).storage.topic(name), POLL_OPTIONS).toBeDefined();
    await expect.poll(listed, POLL_OPTIONS).toEqual([0, 1, 2, 3]);
  });

  test('that no reassignment is under way (KIP-455)', async () => {
    expect(await call(46, 0, { topics: null })).toMatchObject({ errorCode: 0, topics: [] });
  });
});

describe('a lookup by timestamp', () => {
  const NOT_FOUND = { errorCode: 0, offset: -1, timestamp: -1 };

  test.each([
    ['streamnative/kop#334: between batches', [[2], [4], [6], [8]]],
    ['redpanda-data/redpanda#25769: within a batch', [[2, 4, 6, 8]]],
  ])('%s', async (_, batches) => {
    const { produce, at } = await createPartition();
    for (const times of batches) await produce(batchAt(...times));
    expect((await Promise.all([2, 3, 5, 8, 9].map(at))).map(({ offset }) => offset)).toEqual([0, 1, 2, 3, -1]);
  });

  test('redpanda-data/redpanda#19937: in an empty partition', async () => {
    expect(await (await createPartition()).at(5)).toMatchObject(NOT_FOUND);
  });

  test('redpanda-data/redpanda#4308: when all records are gone', async () => {
    const { name, ask: callNode, produce, at } = await createPartition();
    await produce(batchAt(10, 20));
    await callNode(21, 1, { topics: [{ name, partitions: [{ partitionIndex: 0, offset: -1 }] }], timeoutMs: 1 });
    expect(await at(5)).toMatchObject(NOT_FOUND);
  });

  test('redpanda-data/redpanda#25200: in a batch whose producer left maxTimestamp unset', async () => {
    const { produce, at } = await createPartition();
    const batch = Buffer.from(batchAt(10, 20));
    patchMaxTimestamp(batch, -1, false);
    writeCrc(batch);
    await produce(batch);
    expect(await at(15)).toMatchObject({ offset: 1, timestamp: 20 });
  });
});

test('redpanda-data/redpanda#3824: an idempotent producer without timestamps is remembered', async () => {
  const { produce } = await createPartition();
  for (const baseSequence of [0, 1, 1, 2])
    expect(await produce(makeBatch({ producerId: 7, baseSequence, timestamp: -1 }))).toMatchObject({
      errorCode: 0,
      baseOffset: baseSequence,
    });
});

test('streamnative/kop#699: a fetch waits for its minBytes', async () => {
  const { name, ask: callNode, produce } = await createPartition();
  const fetching = callNode(1, 11, fetchOne(name, 0, { minBytes: 2500, maxWaitMs: 60_000 }));
  for (let i = 0; i < 3; i++) await produce(makeBatch({ payload: 1000 }));
  expect((await fetching).responses[0].partitions[0].records.length).toBeGreaterThan(3000);
});

test('redpanda-data/redpanda#9851: a committed offset comes back with its leader epoch', async () => {
  const { name } = await createPartition();
  const committed = { partitionIndex: 0, committedOffset: 5, committedLeaderEpoch: 3 };
  const callNode = async (apiKey, version, topic) => {
    const { nodeId } = await call(10, 1, { key: 'g', keyType: 0 });
    const request = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', topics: [{ name, ...topic }] };
    return (await call(apiKey, version, request, nodeId)).topics[0].partitions;
  };
  const commit = () => callNode(8, 6, { partitions: [{ ...committed, committedMetadata: null }] });
  await expect.poll(commit, POLL_OPTIONS).toMatchObject([{ errorCode: 0 }]);
  expect(await callNode(9, 5, { partitionIndexes: [0] })).toMatchObject([committed]);
});
