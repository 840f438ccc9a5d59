import type { Shard, Storage } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { FetchReadAhead } from '../../src/fetch/read-ahead.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient, type Message, settled } from '../support/core-client.ts';
import { fetchOne } from '../support/requests.ts';

const BATCHES = 12;
const BATCH = makeBatch({ payload: 1000 });
/** Three batches fit in one response. */
const FETCH_LIMITS = { partitionMaxBytes: 3500 };

let storage: Storage;
let shard: Shard;
let client: CoreClient<Storage>;

beforeEach(async () => {
  ({ storage } = await openNode());
  shard = storage.shard(await storage.createTopic('t'), 0);
  for (let i = 0; i < BATCHES; i++) await shard.append([Buffer.from(BATCH)]);
  client = new CoreClient({}, { storage });
});

afterEach(async () => {
  client.connection.close('client');
  await storage.close();
});

async function fetched(offset: number): Promise<Message & { records: Buffer }> {
  const { responses } = (await client.call(1, 11, fetchOne('t', offset, FETCH_LIMITS))) as {
    responses: { partitions: (Message & { records: Buffer })[] }[];
  };
  return responses[0]?.partitions[0] ?? { records: Buffer.of() };
}

it('the next fetch is read ahead, and still returns the current high watermark', async () => {
  const read = vi.spyOn(shard, 'read');
  const offsets: number[] = [];
  const requestedOffsets: number[] = [];
  while (offsets.length < BATCHES) {
    requestedOffsets.push(offsets.length);
    const { records, highWatermark } = await fetched(offsets.length);
    expect(highWatermark).toBe(BATCHES + requestedOffsets.length - 1);
    for (let i = 0; i < records.length; i += BATCH.length) offsets.push(Number(records.readBigInt64BE(i)));
    await shard.append([Buffer.from(BATCH)]);
  }
  expect(offsets).toEqual(offsets.map((_, i) => i));
  // each offset was read once: the first on request, the others and one extra by read-ahead
  expect(read.mock.calls.map(([from]) => from)).toEqual([...requestedOffsets, offsets.length]);
});

it('records deleted after being read ahead are not returned', async () => {
  await fetched(0);
  await settled();
  await shard.trim(6);
  expect(await fetched(3)).toMatchObject({ errorCode: ERRORS.OFFSET_OUT_OF_RANGE, logStartOffset: 6 });
});

it('read-ahead is limited to 16 MiB, and unused data is dropped after a second', async () => {
  const clock = new VirtualClock();
  const ahead = new FetchReadAhead(clock);
  const read = vi.spyOn(shard, 'read');
  const options = { maxBytes: 1024 * 1024, isolation: 'committed' } as const;
  const begin = () => {
    for (let from = 0; from < 20; from++) ahead.begin(shard, from, options);
  };
  begin();
  expect(read).toHaveBeenCalledTimes(16);
  expect(await ahead.take(shard, 0, options)).toMatchObject({ next: BATCHES });
  await clock.advance(1000);
  expect(ahead.take(shard, 1, options)).toBeUndefined();
  expect(clock.pending).toBe(0);
  begin();
  expect(read).toHaveBeenCalledTimes(32);
});

it('a range that is being read ahead is not read again', () => {
  const read = vi.spyOn(shard, 'read');
  const readAhead = new FetchReadAhead(new VirtualClock());
  for (let i = 0; i < 2; i++) readAhead.begin(shard, 3, { maxBytes: 3500, isolation: 'committed' });
  expect(read).toHaveBeenCalledOnce();
});

it.each([10, 100])('slow reads of %i KB from many partitions overlap, within the limit of the response', async (kb) => {
  const topic = await storage.createTopic('wide', { overrides: { shards: 200 } });
  const batch = makeBatch({ payload: kb * 1000 });
  const reads = { now: 0, most: 0 };
  for (const one of storage.shards(topic)) {
    await one.append([Buffer.from(batch)]);
    const read = one.read.bind(one);
    // every fourth partition is served from memory
    if (one.index % 4 === 3) continue;
    one.read = async (...args) => {
      reads.most = Math.max(reads.most, ++reads.now);
      await client.clock.advance(1);
      reads.now--;
      return read(...args);
    };
  }
  const fetchAll = async (maxBytes) => {
    const request = fetchOne('wide', 0, { partitionMaxBytes: 1 << 20 });
    const [{ partitions }] = request.topics;
    request.topics[0].partitions = Array.from({ length: 200 }, (_, partition) => ({ ...partitions[0], partition }));
    const { responses } = await client.call(1, 11, { ...request, maxBytes });
    return responses[0].partitions.map(({ records }) => records.length / batch.length);
  };
  expect(await fetchAll(50 << 20)).toEqual(Array(200).fill(1));
  expect(reads.most).toBeGreaterThan(50);
  const some = await fetchAll(30.5 * batch.length);
  expect([some[0], some.reduce((sum, count) => sum + count)]).toEqual([1, 30]);
});

it('a batch that is larger than its read counts in full, and is dropped if it exceeds the limit', async () => {
  const ahead = new FetchReadAhead(new VirtualClock(), 2.5 * BATCH.length);
  const options = { maxBytes: 10, isolation: 'committed' };
  for (let from = 0; from < 5; from++) ahead.begin(shard, from, options);
  await settled();
  expect(ahead.memory.used()).toBe(2 * BATCH.length);
  const taken = await Promise.all(
    [0, 1, 2, 3, 4].map((from) => ahead.take(shard, from, { ...options, maxBytes: 5000 })),
  );
  expect([taken.map((read) => read?.next), ahead.memory.used()]).toEqual([[1, 2, undefined, undefined, undefined], 0]);
});

it('nothing is read ahead after a batch that exceeds the limit of its partition', async () => {
  const topic = await storage.createTopic('wide', { overrides: { shards: 20 } });
  const reads = { now: 0, most: 0 };
  for (const one of storage.shards(topic)) {
    await one.append([makeBatch({ payload: 200_000 })]);
    const read = one.read.bind(one);
    one.read = async (...args) => {
      reads.most = Math.max(reads.most, ++reads.now);
      await client.clock.advance(1);
      return read(...args).finally(() => reads.now--);
    };
  }
  const request = fetchOne('wide', 0, { partitionMaxBytes: 100_000, maxBytes: 50 << 20 });
  const [{ partitions }] = request.topics;
  request.topics[0].partitions = Array.from({ length: 20 }, (_, partition) => ({ ...partitions[0], partition }));
  const { responses } = await client.call(1, 11, request);
  expect([responses[0].partitions.filter(({ records }) => records.length > 0).length, reads.most]).toEqual([20, 1]);
});
