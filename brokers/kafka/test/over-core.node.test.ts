import { type Storage, StorageError } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { ERRORS } from '../src/error-codes.ts';
import { makeBatch } from './support/batch.ts';
import { CoreClient, type Message, settled } from './support/core-client.ts';
import { fetchOne, produceTo } from './support/requests.ts';

let storage: Storage;
let client: CoreClient<Storage>;

beforeEach(async () => {
  ({ storage } = await openNode());
  await storage.createTopic('t');
  client = new CoreClient({}, { storage });
});

afterEach(async () => {
  client.connection.close('client');
  await storage.close();
});

function firstPartition(answer: Message, list: string): Message {
  const topics = answer[list] as Record<string, Message[]>[];
  return (topics[0]?.partitions ?? topics[0]?.partitionResponses)?.[0] ?? {};
}

async function produced(batch = makeBatch({ records: 3 })): Promise<Message> {
  return firstPartition(await client.call(0, 8, produceTo('t', { batch })), 'responses');
}

async function fetched(offset: number, options: Parameters<typeof fetchOne>[2] = {}): Promise<Message> {
  return firstPartition(await client.call(1, 12, fetchOne('t', offset, options)), 'responses');
}

describe('the Kafka broker on the real storage layer', () => {
  it('Metadata, Fetch and stored batches use the same leader epoch', async () => {
    await produced();
    const metadata = await client.call(3, 9, { topics: [{ name: 't' }] });
    const { leaderEpoch } = firstPartition(metadata, 'topics') as { leaderEpoch: number };
    expect(leaderEpoch).toBeGreaterThanOrEqual(0);
    const partition = await fetched(0, { currentLeaderEpoch: leaderEpoch });
    expect(partition).toMatchObject({ errorCode: 0, highWatermark: 3, divergingEpoch: undefined });
    expect((partition.records as Buffer).readInt32BE(12)).toBe(leaderEpoch);
    expect(await fetched(3, { lastFetchedEpoch: leaderEpoch })).toMatchObject({
      errorCode: 0,
      divergingEpoch: undefined,
    });
    expect(await fetched(3, { currentLeaderEpoch: leaderEpoch + 1 })).toMatchObject({
      errorCode: ERRORS.UNKNOWN_LEADER_EPOCH,
    });
    const epochs = { topics: [{ topic: 't', partitions: [{ partition: 0, leaderEpoch }] }] };
    expect(firstPartition(await client.call(23, 3, epochs), 'topics')).toMatchObject({ leaderEpoch, endOffset: 3 });
  });

  it('returns the log range for an out-of-range offset', async () => {
    await produced();
    expect(await fetched(99)).toMatchObject({
      errorCode: ERRORS.OFFSET_OUT_OF_RANGE,
      logStartOffset: 0,
      highWatermark: 3,
    });
    await storage.shards(storage.topic('t') as never)[0]?.trim(2);
    expect(await fetched(0)).toMatchObject({ errorCode: ERRORS.OFFSET_OUT_OF_RANGE, logStartOffset: 2 });
  });

  it('stores a retry of an idempotent producer once, and refuses a gap', async () => {
    const batch = (baseSequence: number) => makeBatch({ producerId: 77, baseSequence });
    expect(await produced(batch(0))).toMatchObject({ errorCode: 0, baseOffset: 0 });
    expect(await produced(batch(0))).toMatchObject({ errorCode: 0, baseOffset: 0 });
    expect(await produced(batch(1))).toMatchObject({ errorCode: 0, baseOffset: 1 });
    expect(await produced(batch(5))).toMatchObject({ errorCode: ERRORS.OUT_OF_ORDER_SEQUENCE_NUMBER });
    expect(await fetched(0)).toMatchObject({ highWatermark: 2 });
  });

  it.each([
    ['none', ERRORS.NOT_ENOUGH_REPLICAS],
    ['unknown', ERRORS.REQUEST_TIMED_OUT],
  ] as const)(
    'tells a producer whether a batch that timed out may be stored: outcome %s',
    async (outcome, errorCode) => {
      const shard = storage.shard(await storage.ensureTopic('t'), 0);
      vi.spyOn(shard, 'append').mockRejectedValueOnce(new StorageError('TIMEOUT', 'no recovery', { outcome }));
      expect(await produced()).toMatchObject({ errorCode });
    },
  );

  it('lets librdkafka retry the four batches behind one that timed out, and refuses other gaps', async () => {
    await client.call(18, 3, { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.0.2' });
    const send = async (baseSequence: number) =>
      (await produced(makeBatch({ producerId: 77, baseSequence }))).errorCode;
    expect(await send(0)).toBe(ERRORS.NONE);
    expect(await send(2)).toBe(ERRORS.OUT_OF_ORDER_SEQUENCE_NUMBER);
    const shard = storage.shard(await storage.ensureTopic('t'), 0);
    vi.spyOn(shard, 'append').mockRejectedValueOnce(new StorageError('TIMEOUT', 'no recovery', { outcome: 'unknown' }));
    expect(await send(1)).toBe(ERRORS.REQUEST_TIMED_OUT);
    for (const sequence of [2, 3, 4, 5]) expect(await send(sequence)).toBe(ERRORS.NOT_ENOUGH_REPLICAS);
    expect(await send(2)).toBe(ERRORS.OUT_OF_ORDER_SEQUENCE_NUMBER);
    for (const sequence of [1, 2]) expect(await send(sequence)).toBe(ERRORS.NONE);
    expect(await fetched(0)).toMatchObject({ highWatermark: 3 });
  });

  it('refuses a wrong CRC and a batch over the topic limit', async () => {
    const broken = makeBatch();
    broken[70] = 0;
    expect(await produced(broken)).toMatchObject({ errorCode: ERRORS.CORRUPT_MESSAGE });
    expect(await produced(makeBatch({ payload: 1_100_000 }))).toMatchObject({ errorCode: ERRORS.MESSAGE_TOO_LARGE });
    expect(await produced()).toMatchObject({ errorCode: 0, baseOffset: 0 });
  });

  it('wakes a waiting fetch when its topic is deleted, and fails the next one', async () => {
    await produced();
    client.send(1, 12, fetchOne('t', 3, { maxWaitMs: 60_000 }));
    await settled();
    const other = new CoreClient({}, { storage });
    await other.call(20, 4, { topicNames: ['t'], timeoutMs: 1000 });
    await client.answer(1, 12);
    expect(await fetched(0)).toMatchObject({ errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION });
  });

  it('adding partitions does not disturb a waiting fetch, and the new partitions are usable immediately', async () => {
    await produced();
    client.send(1, 12, fetchOne('t', 3, { maxWaitMs: 60_000 }));
    await settled();
    const other = new CoreClient({}, { storage });
    await other.call(37, 3, { topics: [{ name: 't', count: 2, assignments: null }], timeoutMs: 1000 });
    await settled();
    expect(client.frames).toHaveLength(0);
    const added = storage.shard(storage.topic('t') as never, 1);
    await added.append([makeBatch()]);
    await other.call(0, 8, produceTo('t', { batch: makeBatch() }));
    expect(firstPartition(await client.answer(1, 12), 'responses')).toMatchObject({ errorCode: 0, highWatermark: 4 });
    expect(await added.offsets()).toMatchObject({ committed: 1 });
  });

  it('a client can neither write to nor create internal topics', async () => {
    await storage.internalTopic('__groups');
    const produce = async (name: string) =>
      firstPartition(await client.call(0, 8, produceTo(name, { batch: makeBatch() })), 'responses').errorCode;
    expect(await produce('__groups')).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
    expect(await produce('__sessions')).not.toBe(0);
    expect(storage.topic('__sessions')).toBeUndefined();
    await storage.createTopic('__debezium-heartbeat.server1');
    expect(await produce('__debezium-heartbeat.server1')).toBe(0);
  });

  it('refuses a new topic name that differs from an existing one only in "." and "_", but existing collisions keep working', async () => {
    await storage.createTopic('a.b');
    const create = async (name: string) => {
      const wanted = { name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] };
      const answer = await client.call(19, 5, { topics: [wanted], timeoutMs: 1, validateOnly: false });
      return (answer.topics as Message[])[0]?.errorCode;
    };
    const use = async (name: string) =>
      ((await client.call(3, 9, { topics: [{ name }], allowAutoTopicCreation: true })).topics as Message[])[0]
        ?.errorCode;
    expect(await create('a_b')).toBe(ERRORS.INVALID_TOPIC_EXCEPTION);
    expect(await use('a_b')).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
    const produced = await client.call(0, 8, produceTo('a_b', { batch: makeBatch() }));
    expect(firstPartition(produced, 'responses').errorCode).toBe(ERRORS.UNKNOWN_TOPIC_OR_PARTITION);
    expect(await create('a.b')).toBe(ERRORS.TOPIC_ALREADY_EXISTS);
    expect([await create('a-b'), await use('a.c')]).toEqual([0, 0]);
    await storage.createTopic('a_b'); // such a topic may already exist
    expect([await use('a_b'), await use('a.b')]).toEqual([0, 0]);
    // the collision check never scans all topics
    const all = vi.spyOn(storage, 'topics');
    expect([await create('x.y_z.1'), await create('x_y.z.1')]).toEqual([0, ERRORS.INVALID_TOPIC_EXCEPTION]);
    expect([await create('x.'.repeat(40)), await create('x_'.repeat(40))]).toEqual([0, ERRORS.INVALID_TOPIC_EXCEPTION]);
    expect(all).not.toHaveBeenCalled();
    await storage.deleteTopic('x.y_z.1');
    expect([await create('x_y_z_1'), await create('x.y_z.1')]).toEqual([0, ERRORS.INVALID_TOPIC_EXCEPTION]);
  });

  it('returns INVALID_CONFIG for settings that the storage layer refuses, and INVALID_TOPIC_EXCEPTION for invalid names', async () => {
    const create = async (topic: object) => {
      const wanted = { name: 'x', numPartitions: -1, replicationFactor: -1, assignments: [], configs: [], ...topic };
      const answer = await client.call(19, 5, { topics: [wanted], timeoutMs: 1, validateOnly: false });
      return (answer.topics as Message[])[0];
    };
    const invalid = { errorCode: ERRORS.INVALID_CONFIG, errorMessage: expect.stringMatching(/./) };
    expect(await create({ configs: [{ name: 'segment.bytes', value: '1' }] })).toMatchObject(invalid);
    expect(await create({ configs: [{ name: 'robustmq.engine', value: 'nope' }] })).toMatchObject(invalid);
    expect(await create({ name: '..' })).toMatchObject({ errorCode: ERRORS.INVALID_TOPIC_EXCEPTION });
    expect(await create({ configs: [{ name: 'robustmq.engine', value: 'memory' }] })).toMatchObject({ errorCode: 0 });
  });
});
