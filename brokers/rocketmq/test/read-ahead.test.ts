import { encodeBatch, type Shard, type ShardRead, systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { PullReadCache, ReadCursor } from '../src/model/read-ahead.ts';

const SHARD = { topic: { id: 'id' }, index: 0 } as Shard;
/** Two batches with offsets 0 to 4 and 10 to 14. The read ends at offset 20, after another gap. */
const chunks = [0, 10].map((base) => {
  const batch = Buffer.from(encodeBatch(Array(5).fill({ timestamp: 1, key: null, value: Buffer.alloc(100) })));
  batch.writeBigInt64BE(BigInt(base));
  return batch;
});
const READ = { chunks, bytes: 1200, next: 20, aborted: [] } as unknown as ShardRead;

test.each([
  [1, 1e6],
  [3, 1e6],
  [99, 1],
  [99, 400],
])('pulls of %i messages or %i bytes continue a cached read without gaps or duplicates', async (max, maxBytes) => {
  const ahead = new PullReadCache({ ...systemClock, timer: () => ({ cancel() {} }) });
  const got: number[] = [];
  let next = 2;
  for (let reading: ReadCursor | undefined = new ReadCursor(READ, next); reading; reading = ahead.take(SHARD, next)) {
    const { records } = await reading.take(systemClock, { max, maxBytes, matches: ({ offset }) => offset !== 11 });
    expect(records.length).toBeLessThanOrEqual(Math.min(max, Math.ceil(maxBytes / 100)));
    got.push(...records.map(({ offset }) => offset));
    next = reading.next;
    ahead.keep(SHARD, reading);
  }
  expect([got, next]).toEqual([[2, 3, 4, 10, 12, 13, 14], 20]);
});
