import { shardOf } from '@robustmq/broker-common/internal/topics';
import { decodeRecords, forEachBatch, systemClock } from '@robustmq/core';
import { isControl } from '@robustmq/core/internal/batch';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { upkeep } from '../../../../core/src/shard/upkeep/upkeep.ts';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { committedIn } from '../../src/filtered/filtered-topics.ts';
import { consumerGroups } from '../../src/groups/consumer-groups.ts';
import { subscription } from '../groups/group-script.ts';
import { CoreClient } from '../support/core-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';
import { errorNameOf, Producer } from '../transactions/producer.ts';
import { formatRecord } from './decode.ts';

const OFFSETS = '__consumer_offsets';
const partitionOf = (group) => shardOf(Buffer.from(group), 16);
const partition = partitionOf('g');
/** Another group that maps to the same partition as group `g`. */
const OTHER_GROUP = Array.from({ length: 200 }, (_, i) => `other-${i}`).find(
  (group) => partitionOf(group) === partition,
);

let storage = null;
let client = null;
let clock = null;

beforeEach(async () => {
  clock = { shift: 0, ...systemClock, wall: () => systemClock.wall() + clock.shift };
  ({ storage } = await openNode({ clock, tuning: { maintenanceIntervalMs: 3_600_000, deleteGraceMs: 0 } }));
  await storage.createTopic('t', { overrides: { shards: 2 } });
  client = new CoreClient({ settings: { groupInitialRebalanceDelayMs: 0 } }, { storage, clock });
});

afterEach(async () => {
  await client.coordinators.release();
  await storage.close();
});

const connect = (authorize) => new CoreClient({ authorize }, { storage, clock, coordinators: client.coordinators });

const metadata = async (topics, allowAutoTopicCreation = false) =>
  (await client.call(3, 12, { topics, allowAutoTopicCreation })).topics;

async function commit(groupId, committedOffset, { name = 't', version = 8, ...more } = {}) {
  const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] }];
  const answer = await client.call(8, version, { groupId, topics, ...more });
  expect(answer.topics[0].partitions[0].errorCode).toBe(0);
}

async function fetchRecords(offset, { from = client, version = 12, ...options } = {}) {
  const { responses } = await from.call(1, version, fetchOne(OFFSETS, offset, { partition, ...options }));
  const { records: bytes, errorCode, highWatermark } = responses[0].partitions[0];
  const records = [];
  let next = offset;
  forEachBatch(bytes, (header, at) => {
    next = header.baseOffset + header.lastOffsetDelta + 1;
    if (!isControl(header)) records.push(...decodeRecords(bytes, {}, at));
  });
  return { error: errorNameOf(errorCode), records, lines: records.map(formatRecord), next, highWatermark };
}

/**
 * Reads the partition to its end as a consumer would, and returns the formatted records. Each fetch must advance, even
 * when the broker omits records.
 */
async function lines(options = {}) {
  const all = [];
  for (let offset = 0; ;) {
    const { error, lines, next, highWatermark } = await fetchRecords(offset, options);
    expect(error).toBe('NONE');
    all.push(...lines);
    if (next === highWatermark) return all;
    expect(next).toBeGreaterThan(offset);
    offset = next;
  }
}

function join(instance, memberId = '', from = client) {
  const protocols = [{ name: 'range', metadata: subscription('t') }];
  const timeouts = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000 };
  const member = { groupId: 'g', memberId, groupInstanceId: instance };
  return from.call(11, 5, { ...member, ...timeouts, protocolType: 'consumer', protocols });
}

/** Joins the static members `a` (the leader) and `b` in generation 2. */
async function joinTwoMembers() {
  const { memberId } = await join('a');
  const second = join('b', '', connect());
  const heartbeat = async () => (await client.call(12, 0, { groupId: 'g', generationId: 1, memberId })).errorCode;
  await expect.poll(async () => errorNameOf(await heartbeat())).toBe('REBALANCE_IN_PROGRESS');
  const { generationId, members } = await join('a', memberId);
  await second;
  const assignments = members.map((one) => ({ ...one, assignment: Buffer.from(one.groupInstanceId.toUpperCase()) }));
  await client.call(14, 3, { groupId: 'g', generationId, memberId, groupInstanceId: 'a', assignments });
}

async function cleanUp() {
  const topics = { nameOf: (id) => committedIn(storage, id)?.name };
  // a deleted topic's offsets are removed in the second round
  for (let round = 0; round < 2; round++)
    await client.services.groups.request('g', (to) => ({ type: 'tidy', topics, to }));
}

it('the offsets topic appears on request, as an internal compacted topic with its own id', async () => {
  const named = [{ name: OFFSETS, topicId: '' }];
  expect(errorNameOf((await metadata(named))[0].errorCode)).toBe('UNKNOWN_TOPIC_OR_PARTITION');
  const [topic] = await metadata(named, true);
  expect(topic).toMatchObject({ errorCode: 0, name: OFFSETS, isInternal: true, partitions: { length: 16 } });
  const all = await metadata(null);
  expect(all).toContainEqual(topic);
  expect(new Set(all.map(({ topicId }) => topicId)).size).toBe(all.length);
  expect(await metadata([{ name: null, topicId: topic.topicId }])).toEqual([topic]);
  expect(storage.topic(OFFSETS)).toBeUndefined();

  await commit('g', 5);
  expect(await lines({ version: 17, topicId: topic.topicId })).toEqual(['g t-0 at 5']);
  const latest = await client.call(2, 1, {
    replicaId: -1,
    topics: [{ name: OFFSETS, partitions: [{ partitionIndex: partition, timestamp: -1 }] }],
  });
  expect(latest.topics[0].partitions[0]).toMatchObject({ errorCode: 0, offset: 1 });
  const resources = [{ resourceType: 2, resourceName: OFFSETS, configurationKeys: ['cleanup.policy'] }];
  expect((await client.call(32, 1, { resources })).results).toMatchObject([{ configs: [{ value: 'compact' }] }]);
  const producers = await client.call(61, 0, { topics: [{ name: OFFSETS, partitionIndexes: [partition] }] });
  expect(producers.topics[0].partitions).toMatchObject([{ errorCode: 0, activeProducers: [] }]);
});

it('the offsets topic refuses every change', async () => {
  await commit('g', 5);
  const configs = [{ name: 'retention.ms', configOperation: 0, value: '1' }];
  const resources = [{ resourceType: 2, resourceName: OFFSETS, configs }];
  const topics = (more) => ({ topics: [{ name: OFFSETS, ...more }], timeoutMs: 1000, validateOnly: false });
  const errorOf = async (...request) =>
    errorNameOf(Number(/"errorCode":(\d+)/.exec(JSON.stringify(await client.call(...request)))[1]));
  for (const request of [
    [0, 9, produceTo(OFFSETS)],
    [20, 1, { topicNames: [OFFSETS], timeoutMs: 1000 }],
    [21, 1, topics({ partitions: [{ partitionIndex: partition, offset: 1 }] })],
    [33, 1, { resources, validateOnly: false }],
    [44, 1, { resources, validateOnly: false }],
    [37, 1, topics({ count: 17, assignments: null })],
  ])
    expect(await errorOf(...request), `API ${request[0]}`).toBe('INVALID_TOPIC_EXCEPTION');
  const create = topics({ numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] });
  expect(await errorOf(19, 2, create)).toBe('TOPIC_ALREADY_EXISTS');
  expect(await lines()).toEqual(['g t-0 at 5']);
});

it('the offsets topic lists commits and their tombstones under the topic name that the consumer used', async () => {
  await commit('g', 1);
  await commit('g', 2, { name: 't?region=eu' });
  await commit('g', 3, { version: 2, retentionTimeMs: 60_000 });
  await client.call(47, 0, { groupId: 'g', topics: [{ name: 't', partitions: [{ partitionIndex: 0 }] }] });
  await client.call(42, 0, { groupsNames: ['g'] });
  expect(await lines({ partitionMaxBytes: 1 })).toEqual([
    'g t-0 at 1',
    'g t?region=eu-0 at 2',
    'g t-0 at 3, expires',
    'g t-0 deleted',
    'g t?region=eu-0 deleted',
    'g deleted',
  ]);
});

it('a group can commit its position in the offsets topic', async () => {
  await commit('g', 1);
  await commit('g', 0, { name: OFFSETS });
  await cleanUp();
  expect((await client.call(9, 7, { groupId: 'g', topics: null })).topics).toMatchObject([{}, { name: OFFSETS }]);
  const { positions } = await consumerGroups(client.services.groups, storage).describe('g');
  expect(positions).toContainEqual({
    topic: OFFSETS,
    shard: 0,
    offset: 0,
    end: expect.any(Number),
    lag: expect.any(Number),
  });
});

it('a deleted topic leaves a tombstone, unless the group has committed in a new topic of that name', async () => {
  await commit('g', 1);
  await commit(OTHER_GROUP, 2);
  await storage.deleteTopic('t');
  await storage.createTopic('t');
  await commit(OTHER_GROUP, 3);
  await cleanUp();
  expect(await lines()).toEqual([`${OTHER_GROUP} t-0 at 3`, 'g t-0 deleted']);
});

it.each([0, 1])(
  'a transactional offset commit appears only once committed, at isolation level %i',
  async (isolationLevel) => {
    const producer = new Producer((...request) => client.call(...request));
    await producer.init();
    for (const [offset, isCommitted] of [
      [1, false],
      [2, true],
    ]) {
      expect([await producer.addGroup(), await producer.commitOffset(offset)]).toEqual(['NONE', 'NONE']);
      expect(await lines({ isolationLevel })).toEqual([]);
      await producer.end(isCommitted);
      await expect.poll(() => producer.offset()).toBe(isCommitted ? 2 : -1);
    }
    expect(await lines({ isolationLevel })).toEqual(['g t-0 at 2']);
  },
);

it('a group record lists all members, even when fetched from the middle of a batch or after a static member rejoins', async () => {
  await joinTwoMembers();
  const { records } = await fetchRecords(0);
  expect((await fetchRecords(records[0].offset)).lines).toEqual(['g generation 2 [a:A b:B]']);
  const returned = [await join('b'), await join('a')];
  expect(await lines()).toEqual(Array(3).fill('g generation 2 [a:A b:B]'));
  const newest = Buffer.from((await fetchRecords(0)).records.at(-1).value);
  for (const { memberId } of returned) expect(newest.includes(memberId)).toBe(true);
});

it('compaction keeps the newest commit and the whole group', async () => {
  await storage.internalTopic('__groups');
  const topic = await storage.alterTopic('__groups', { segment: { bytes: 4096 } });
  await joinTwoMembers();
  await join('a');
  await join('b');
  for (let offset = 1; offset <= 200; offset++) await commit(OTHER_GROUP, offset);
  await vi.waitFor(async () => {
    await upkeep(storage.shard(topic, partition).log);
    expect((await lines()).length).toBeLessThan(100);
  });
  const left = await lines();
  expect(left.filter((line) => line.startsWith('g '))).toEqual(['g generation 2 [a:A b:B]']);
  expect(left.at(-1)).toBe(`${OTHER_GROUP} t-0 at 200`);
});

it.each([
  ['this release', {}],
  ['an earlier release', { deleteRetentionMs: 60_000 }],
])('a tombstone is kept for a day in a topic that %s created', async (_, stored) => {
  await storage.internalTopic('__groups');
  const topic = await storage.alterTopic('__groups', { segment: { bytes: 4096 }, ...stored });
  await commit('g', 1);
  await client.call(42, 1, { groupsNames: ['g'] });
  const compactedAfter = async (hours) => {
    clock.shift = hours * 3_600_000;
    for (let offset = 1; offset <= 100; offset++) await commit(OTHER_GROUP, offset);
    await vi.waitFor(async () => {
      await upkeep(storage.shard(topic, partition).log);
      expect((await lines()).length).toBeLessThan(60);
    });
    return (await lines()).filter((line) => line.startsWith('g t-0'));
  };
  for (const hours of [0, 23]) expect(await compactedAfter(hours)).toEqual(['g t-0 deleted']);
  expect(await compactedAfter(25)).toEqual([]);
});

it('a record that does not fit the format is left out, and blocks nothing', async () => {
  await client.coordinators.release();
  client = new CoreClient({ settings: { offsetMetadataMaxBytes: 40_000 } }, { storage, clock });
  const offsets = [
    { topicId: storage.topic('t').id, partition: 1, offset: 1, leaderEpoch: -1, metadata: 'm'.repeat(32_768) },
  ];
  const committer = { group: 'g', generation: -1, memberId: '', instanceId: null, retentionMs: -1 };
  expect(await client.services.groups.request('g', (to) => ({ type: 'commit', ...committer, offsets, to }))).toEqual([
    'NONE',
  ]);
  await commit('g', 2);
  expect(await lines()).toEqual(['g t-0 at 2']);
});

it('a user gets only the groups and topics that they may describe', async () => {
  await storage.createTopic('secret');
  await commit('g', 1);
  await commit('g', 2, { name: 'secret' });
  await commit(OTHER_GROUP, 3);
  const connectWithoutAccessTo = (...names) => connect((_user, _operation, { name }) => !names.includes(name));
  expect(await lines({ from: connectWithoutAccessTo('__groups', 'secret', OTHER_GROUP) })).toEqual(['g t-0 at 1']);
  expect(await fetchRecords(0, { from: connectWithoutAccessTo(OFFSETS) })).toMatchObject({
    error: 'TOPIC_AUTHORIZATION_FAILED',
    lines: [],
  });
});

it('records hidden from an old client are skipped only for that client', async () => {
  await commit(OTHER_GROUP, 1);
  await commit('g', 2);
  const options = { version: 4, partitionMaxBytes: 1 };
  const from = connect((_user, _operation, { name }) => name !== OTHER_GROUP);
  expect((await fetchRecords(0, { ...options, from })).lines).toEqual([]);
  expect((await fetchRecords(0, options)).lines).toEqual([`${OTHER_GROUP} t-0 at 1`]);
  expect((await fetchRecords(0, { ...options, from })).lines).toEqual(['g t-0 at 2']);
});

it('revoking a permission while a Fetch waits also hides the records that the Fetch has already read', async () => {
  await commit('g', 1);
  let permissionChecks = 0;
  const from = connect((_user, _operation, { name }) => name !== 'g' || permissionChecks++ === 0);
  expect(await fetchRecords(0, { from, minBytes: 100_000, maxWaitMs: 10 })).toMatchObject({ error: 'NONE', lines: [] });
  expect(permissionChecks).toBe(2);
});
