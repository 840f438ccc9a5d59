import type { Storage } from '@robustmq/core';
import { ShardWatch } from '@robustmq/core/internal/shard';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { turnsDuring } from '../../../core/test/turns.ts';
import { makeBatch } from './support/batch.ts';
import { CoreClient, type Message } from './support/core-client.ts';

/** A clock that advances 10 ms on every reading, so that each time slice expires immediately. */
class BusyClock extends VirtualClock {
  #readings = 0;

  override monotonic(): number {
    return 10 * this.#readings++;
  }
}

class CountingMeta extends MemoryMeta {
  reads = 0;

  override get(key: string): ReturnType<MemoryMeta['get']> {
    this.reads++;
    return super.get(key);
  }
}

let meta: CountingMeta;
let storage: Storage;
let client: CoreClient<Storage>;

beforeEach(async () => {
  meta = new CountingMeta();
  ({ storage } = await openNode({ meta }));
  client = new CoreClient({}, { storage, clock: new BusyClock() });
});

afterEach(async () => {
  client.connection.close('client');
  await storage.close();
});

function arrayOf<T>(count: number, of: (partition: number) => T): T[] {
  return Array.from({ length: count }, (_, partition) => of(partition));
}

it('Metadata of 10,000 partitions opens none of them, and yields to the event loop', async () => {
  await storage.createTopic('t', { overrides: { shards: 10_000 } });
  const before = meta.reads;
  let answer: Message = {};
  const turns = await turnsDuring(async () => {
    answer = await client.call(3, 9, { topics: [{ name: 't' }] });
  });
  const [topic] = answer.topics as { partitions: object[] }[];
  expect(topic?.partitions).toHaveLength(10_000);
  expect(topic?.partitions[9999]).toEqual({
    errorCode: 0,
    partitionIndex: 9999,
    leaderId: 1,
    leaderEpoch: 0,
    replicaNodes: [1],
    isrNodes: [1],
    offlineReplicas: [],
  });
  expect(meta.reads).toBe(before);
  // the clock is checked every 32 partitions
  expect(turns).toBeGreaterThanOrEqual(300);
});

it('Metadata of 1,000 topics yields to the event loop', async () => {
  const names = arrayOf(1000, (i) => `topic-${i}`);
  for (const name of names) await storage.createTopic(name, { overrides: { shards: 10 } });
  for (const topics of [null, names.map((name) => ({ name }))]) {
    let answer: Message = {};
    const turns = await turnsDuring(async () => {
      answer = await client.call(3, 9, { topics });
    });
    expect((answer.topics as { name: string }[]).map(({ name }) => name)).toEqual(names);
    expect(turns).toBeGreaterThanOrEqual(30);
  }
});

function untilFetchWaits(): Promise<void> {
  const spy = vi.spyOn(ShardWatch.prototype, 'wait');
  return vi.waitFor(() => expect(spy).toHaveBeenCalledTimes(1), 20_000).finally(() => spy.mockRestore());
}

/** More partitions than the broker reads or writes at once. */
const READ_PARTITIONS = 3000;
/** More partitions than the broker appends to at once. */
const PRODUCE_PARTITIONS = 600;

it.each([
  [
    'Produce',
    0,
    PRODUCE_PARTITIONS,
    'responses',
    'partitionResponses',
    {
      transactionalId: null,
      acks: -1,
      timeoutMs: 1000,
      topicData: [
        { name: 't', partitionData: arrayOf(PRODUCE_PARTITIONS, (index) => ({ index, records: [makeBatch()] })) },
      ],
    },
  ],
  [
    'Fetch',
    1,
    READ_PARTITIONS,
    'responses',
    'partitions',
    {
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 1_000_000,
      isolationLevel: 0,
      forgottenTopicsData: [],
      topics: [
        {
          topic: 't',
          partitions: arrayOf(READ_PARTITIONS, (partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 9999 })),
        },
      ],
    },
  ],
  [
    'ListOffsets',
    2,
    READ_PARTITIONS,
    'topics',
    'partitions',
    {
      replicaId: -1,
      isolationLevel: 0,
      topics: [
        { name: 't', partitions: arrayOf(READ_PARTITIONS, (partitionIndex) => ({ partitionIndex, timestamp: -1 })) },
      ],
    },
  ],
])(
  '%s of thousands of partitions answers for each in order, and yields to the event loop',
  async (_, key, count, list, own, request) => {
    await storage.createTopic('t', { overrides: { shards: count } });
    let answer: Message = {};
    const turns = await turnsDuring(async () => {
      answer = await client.call(key, 7, request);
    });
    const [topic] = answer[list] as Record<string, { errorCode: number; index?: number; partitionIndex?: number }[]>[];
    const answers = topic?.[own] ?? [];
    expect(answers.map(({ index, partitionIndex }) => index ?? partitionIndex)).toEqual(arrayOf(count, (i) => i));
    expect(answers.filter(({ errorCode }) => errorCode !== 0)).toEqual([]);
    expect(turns).toBeGreaterThanOrEqual(count / 150);
  },
);

it('a Fetch waiting on thousands of partitions completes when any of them gets a record', async () => {
  const topic = await storage.createTopic('t', { overrides: { shards: READ_PARTITIONS } });
  const partitions = arrayOf(READ_PARTITIONS, (partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 9999 }));
  const wait = { maxWaitMs: 1_000_000_000, minBytes: 1, maxBytes: 1_000_000, isolationLevel: 0 };
  for (const partition of [0, READ_PARTITIONS - 1]) {
    const waiting = untilFetchWaits();
    const answering = client.call(1, 7, { ...wait, topics: [{ topic: 't', partitions }], forgottenTopicsData: [] });
    await waiting;
    const shard = storage.shard(topic, partition);
    const { base } = await shard.append([makeBatch({ records: 1 })]);
    const { responses } = (await answering) as {
      responses: { partitions: { partitionIndex: number; records: Buffer }[] }[];
    };
    const found = responses[0]?.partitions.filter(({ records }) => records.length > 0);
    expect(found?.map(({ partitionIndex }) => partitionIndex)).toEqual([partition]);
    for (const one of partitions) if (one.partition === partition) one.fetchOffset = base + 1;
  }
});

it('OffsetCommit and OffsetFetch of thousands of partitions yield to the event loop', async () => {
  await storage.createTopic('t', { overrides: { shards: READ_PARTITIONS } });
  const member = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null };
  const offsets = arrayOf(READ_PARTITIONS, (partitionIndex) => ({
    partitionIndex,
    committedOffset: partitionIndex,
    committedMetadata: null,
  }));
  const turns = await turnsDuring(() => client.call(8, 7, { ...member, topics: [{ name: 't', partitions: offsets }] }));
  // each step decides, applies and writes a few hundred records without yielding
  expect(turns).toBeGreaterThanOrEqual(READ_PARTITIONS / 200);
  const partitionIndexes = arrayOf(READ_PARTITIONS, (i) => i);
  const { topics } = (await client.call(9, 5, { groupId: 'g', topics: [{ name: 't', partitionIndexes }] })) as {
    topics: { partitions: { committedOffset: number }[] }[];
  };
  expect(topics[0]?.partitions.map(({ committedOffset }) => committedOffset)).toEqual(partitionIndexes);
});

it('a topic deleted during a request is reported as unknown for its remaining partitions', async () => {
  await storage.createTopic('t', { overrides: { shards: PRODUCE_PARTITIONS } });
  const partitions = arrayOf(PRODUCE_PARTITIONS, (partition) => ({
    partition,
    currentLeaderEpoch: -1,
    leaderEpoch: 0,
  }));
  const answering = client.call(23, 2, { topics: [{ topic: 't', partitions }] });
  await storage.deleteTopic('t');
  const { topics } = (await answering) as { topics: { partitions: { errorCode: number }[] }[] };
  expect(topics[0]?.partitions.at(-1)?.errorCode).toBe(3);
});

it('an ordinary request is answered in the tick in which it arrived', async () => {
  client.send(18, 0, {});
  expect(client.frames).toHaveLength(1);
});

it('a Produce request of large batches makes progress in each time slice, however short', async () => {
  await storage.createTopic('t', { overrides: { shards: 3 } });
  const partitionData = arrayOf(3, (index) => ({ index, records: [makeBatch({ payload: 40_000 })] }));
  const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData: [{ name: 't', partitionData }] };
  const { responses } = await client.call(0, 7, request);
  expect(responses).toMatchObject([{ partitionResponses: arrayOf(3, () => ({ errorCode: 0, baseOffset: 0 })) }]);
});
