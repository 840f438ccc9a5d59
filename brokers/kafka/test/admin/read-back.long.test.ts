import type { Storage } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { NominalReplicas } from '../../src/admin/nominal-replicas.ts';
import { TOPIC_CONFIGS } from '../../src/admin/topic-config-table.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

let nodes: Nodes;
let client: CoreClient<Storage>;

async function start(id) {
  return new CoreClient({}, { id, storage: (await nodes.start(id)).storage });
}

beforeEach(async () => {
  nodes = new Nodes();
  client = await start(1);
});
afterEach(() => nodes.close());

const entries = (configs) => Object.entries(configs).map(([name, value]) => ({ name, value, configOperation: 0 }));

async function create({ configs = {}, ...more } = {}) {
  const topic = {
    name: 't',
    numPartitions: 3,
    replicationFactor: -1,
    assignments: [],
    configs: entries(configs),
    ...more,
  };
  return (await client.call(19, 5, { topics: [topic], timeoutMs: 1, validateOnly: false })).topics[0];
}

async function alter(configs) {
  const resources = [{ resourceType: 2, resourceName: 't', configs: entries(configs) }];
  return (await client.call(44, 1, { resources, validateOnly: false })).responses[0].errorCode;
}

/** Returns the configs that are set on the topic itself. */
async function ownConfigs() {
  const resources = [{ resourceType: 2, resourceName: 't', configurationKeys: null }];
  const { configs } = (await client.call(32, 1, { resources, includeSynonyms: false })).results[0];
  return Object.fromEntries(
    configs.flatMap(({ name, value, configSource }) => (configSource === 1 ? [[name, value]] : [])),
  );
}

const partitions = async (from = client) => (await from.call(3, 9, { topics: [{ name: 't' }] })).topics[0].partitions;
const replicas = async (from = client) => (await partitions(from)).map(({ replicaNodes }) => replicaNodes);

async function reassign(lists, allowReplicationFactorChange = true) {
  const topics = [{ name: 't', partitions: lists.map((replicas, partitionIndex) => ({ partitionIndex, replicas })) }];
  const { responses } = await client.call(45, 1, { topics, allowReplicationFactorChange });
  return responses[0].partitions[0].errorCode;
}

describe('the replication factor', () => {
  it.each([1, 2, 3])('of %i is read back from both nodes, and after a restart', async (replicationFactor) => {
    const other = await start(2);
    expect(await create({ replicationFactor })).toMatchObject({ errorCode: 0, replicationFactor });
    for (const { leaderId, replicaNodes, isrNodes } of await partitions()) {
      expect(new Set(replicaNodes).size).toBe(replicationFactor);
      expect(replicaNodes[0]).toBe(leaderId);
      expect(isrNodes).toEqual(replicaNodes);
    }
    await vi.waitFor(async () => expect(await replicas(other)).toEqual(await replicas()));
    await nodes.stop(1);
    client = await start(1);
    expect((await replicas()).map(({ length }) => length)).toEqual(Array(3).fill(replicationFactor));
  });

  it('defaults to the engine’s number of copies, and is at least min.insync.replicas', async () => {
    expect(await create({ name: 'a', configs: { 'min.insync.replicas': '2' } })).toMatchObject({
      replicationFactor: 2,
    });
    await start(2);
    await start(3);
    await expect.poll(() => client.storage.placement.nodes()).toHaveLength(3);
    expect(await create()).toMatchObject({ replicationFactor: 3 });
    expect(await create({ name: 'b', configs: { 'robustmq.engine': 'disk' } })).toMatchObject({ replicationFactor: 1 });
  });

  it('is changed by a reassignment of all partitions, which moves nothing', async () => {
    await create({ replicationFactor: 3 });
    const before = await replicas();
    const two = before.map((ids) => ids.slice(0, 2));
    expect(await reassign(before)).toBe(0);
    expect(await reassign(before.map((ids) => ids.toReversed()))).toBe(ERRORS.INVALID_REPLICA_ASSIGNMENT);
    expect(await reassign(two.slice(0, 2))).toBe(ERRORS.INVALID_REPLICA_ASSIGNMENT);
    expect(await reassign([[9], [9], [9]])).toBe(ERRORS.INVALID_REPLICA_ASSIGNMENT);
    expect(await reassign([...two, [1, 2]])).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
    expect(await reassign([null])).toBe(ERRORS.NO_REASSIGNMENT_IN_PROGRESS);
    expect(await reassign(two, false)).toBe(ERRORS.INVALID_REPLICATION_FACTOR);
    expect(await replicas()).toEqual(before);
    expect(await reassign(two)).toBe(0);
    expect((await replicas()).map(({ length }) => length)).toEqual([2, 2, 2]);
  });

  it('applies to new partitions', async () => {
    await create({ replicationFactor: 2 });
    const grow = async (brokerIds) =>
      (await client.call(37, 1, { topics: [{ name: 't', count: 4, assignments: [{ brokerIds }] }], timeoutMs: 1 }))
        .results[0].errorCode;
    expect([await grow([1]), await grow([1, 2])]).toEqual([ERRORS.INVALID_REPLICA_ASSIGNMENT, 0]);
  });

  it('keeps its replica ids when a broker fails, and that broker leaves the ISR first', () => {
    const storage = {
      placement: {
        replicationOf: () => ({ brokers: [1, 2, 3], copies: 3, healthyCopies: 2 }),
        nodes: () => [{ id: 1 }, { id: 3 }],
      },
    };
    const nominal = new NominalReplicas({}, { storage, node: { id: 1 }, settings: {} });
    expect(nominal.of(1, 2)).toEqual([2, 3, 1]);
    expect(nominal.of(1, 3)).toEqual([3, 2, 1]);
    expect(nominal.inSync([3, 2, 1])).toEqual([3, 1]);
  });

  it("names only brokers of the leader's zone and unused ids, if asked to and if nodes have zones", () => {
    const replicas = (zones: string, replicasInLeaderZone: boolean): string[] => {
      const brokers = [1, 2, 3, 4];
      const storage = {
        placement: {
          replicationOf: () => ({ brokers, copies: 3, healthyCopies: 3 }),
          nodes: () => brokers.map((id) => ({ id, zone: zones[id - 1] })),
        },
      };
      const nominal = new NominalReplicas({}, { storage, node: { id: 1 }, settings: { replicasInLeaderZone } });
      return brokers.map((owner) => nominal.of(0, owner).join(''));
    };
    expect(replicas('abca', true)).toEqual(['145', '256', '356', '415']);
    expect(replicas('abca', false)).toEqual(['123', '213', '312', '412']);
    expect(replicas('', true)).toEqual(replicas('', false));
  });
});

it('a leader election is not needed for a partition that has a leader, and fails for one that has none', async () => {
  await create();
  const elect = async (electionType, topicPartitions) =>
    (await client.call(43, 2, { electionType, topicPartitions })).replicaElectionResults.flatMap(
      ({ partitionResult }) => partitionResult.map(({ errorCode }) => errorCode),
    );
  const asked = [{ topic: 't', partitions: [0, 3] }];
  expect(await elect(0, asked)).toEqual([ERRORS.ELECTION_NOT_NEEDED, ERRORS.UNKNOWN_TOPIC_OR_PARTITION]);
  expect(await elect(7, asked)).toEqual([ERRORS.INVALID_REQUEST, ERRORS.INVALID_REQUEST]);
  expect(await elect(0, null)).toEqual([]);
  vi.spyOn(client.storage, 'ownerOf').mockImplementation((_, index) => ({
    node: 1,
    epoch: 1,
    unavailable: index === 1 ? new Error('down') : undefined,
  }));
  expect(await elect(0, null)).toEqual([ERRORS.PREFERRED_LEADER_NOT_AVAILABLE]);
  expect(await elect(1, null)).toEqual([ERRORS.ELIGIBLE_LEADERS_NOT_AVAILABLE]);
});

it('every topic config is read back as it was set, and no other appears', async () => {
  const byType = { int: '2048', long: '9007199254740993', boolean: 'true', double: '1.0', list: '0:1,1:2' };
  const special = {
    'cleanup.policy': 'delete,compact',
    'compression.type': 'zstd',
    'robustmq.engine': 'bucket',
    'robustmq.protected': 'false',
    'compression.gzip.level': '5',
    'compression.lz4.level': '5',
    'compression.zstd.level': '5',
    'message.format.version': '2.8',
    'message.timestamp.type': 'LogAppendTime',
    'min.insync.replicas': '2',
    'remote.storage.enable': 'false',
  };
  const configs = Object.fromEntries(TOPIC_CONFIGS.map(({ name, type }) => [name, special[name] ?? byType[type]]));
  expect(await create({ configs, replicationFactor: 3 })).toMatchObject({ errorMessage: null });
  expect(await ownConfigs()).toEqual(configs);
  const changed = { 'retention.ms': '5', 'min.cleanable.dirty.ratio': '0.25' };
  expect(await alter(changed)).toBe(0);
  expect(await ownConfigs()).toEqual({ ...configs, ...changed });
});

it('a max.message.bytes above the engine’s limit is read back, and that limit is enforced', async () => {
  const configs = { 'max.message.bytes': '104857600', 'retention.ms': '-1' };
  expect(await create({ configs })).toMatchObject({ errorCode: 0 });
  expect(await ownConfigs()).toEqual(configs);
  const limit = client.storage.placement.maxBatchBytes(client.storage.topic('t'));
  const produce = async (payload) =>
    (await client.call(0, 9, produceTo('t', { batch: makeBatch({ payload }) }))).responses[0].partitionResponses[0];
  expect(await produce(limit)).toMatchObject({ errorCode: ERRORS.MESSAGE_TOO_LARGE });
  expect(await produce(limit - 1000)).toMatchObject({ errorCode: 0 });

  for (const size of [limit + 1, limit, 2 ** 31 - 1]) {
    expect(await alter({ 'max.message.bytes': `${size}` })).toBe(0);
    expect(await ownConfigs()).toMatchObject({ 'max.message.bytes': `${size}` });
  }
  await client.storage.alterTopic('t', { maxMessageBytes: 5000 });
  expect(await ownConfigs()).toMatchObject({ 'max.message.bytes': '5000' });
});
