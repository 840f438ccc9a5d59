import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { openBatch, RecordReader } from '../src/log/records-in.ts';

const records = (count, fields = {}) => Array(count).fill({ timestamp: 1, key: null, value: null, ...fields });

async function pieces(chunks, from, options) {
  const reader = new RecordReader({ chunks, aborted: [] }, from, options);
  const offsets = [];
  while (reader.next !== undefined)
    offsets.push((await reader.take(new Pace(systemClock))).map(({ offset }) => offset));
  return offsets;
}

test.each([
  ['many records', records(20_000), 8192],
  ['many headers', records(6, { headers: Array(5000).fill({ key: '', value: null }) }), 2],
  ['large values', records(4, { value: Buffer.alloc(4 * 1024 * 1024) }), 2],
])('a small batch of %s is read in bounded pieces, each record once', async (_, all, maxPerPiece) => {
  const offsets = await pieces([encodeBatch(all, { codec: 'zstd' })], 1);
  expect(offsets[0]).toHaveLength(maxPerPiece);
  expect(offsets.flat()).toEqual([...all.keys()].slice(1));
});

test('an undecodable batch is skipped if a logger is given, and throws otherwise', async () => {
  const chunks = [0, 2, 4].map((baseOffset) => encodeBatch(records(2), { baseOffset }));
  chunks[1][chunks[1].length - 1] = 0x7e;
  expect(await pieces(chunks, 0, { logger: silentLogger })).toEqual([[0, 1, 4, 5]]);
  await expect(pieces(chunks, 0)).rejects.toMatchObject({ code: 'BATCH_INVALID' });
});

test.each(['gzip', 'zstd', 'lz4', 'snappy'])('opening many %s batches lets the event loop run', async (codec) => {
  const batch = encodeBatch(records(1, { value: Buffer.alloc(600_000) }), { codec });
  const opened = { inThisTick: 0, most: 0 };
  for (let count = 0; count < 20; count++) {
    if (opened.inThisTick++ === 0) setImmediate(() => (opened.inThisTick = 0));
    opened.most = Math.max(opened.most, opened.inThisTick);
    const cursor = await openBatch(batch, 0, { bytes: batch.length });
    expect(cursor.next() && cursor.value.length).toBe(600_000);
  }
  expect(opened.most).toBeLessThanOrEqual(2);
});
