import { encodeBatchPaced } from '@robustmq/core/internal/batch';
import { Pace } from '@robustmq/core/internal/runtime';
import { compressSync } from 'snappy';
import { expect, test } from 'vitest';
import { decompressAsync } from '../../src/batch/codec/async.ts';
import { compress } from '../../src/batch/codec/codec.ts';
import { decodeRecords, encodeBatch } from '../../src/index.ts';

const withHeaders = (count) => ({
  timestamp: 1,
  key: null,
  value: Buffer.from('v'),
  headers: Array.from({ length: count }, (_, at) => ({ key: `${at}`, value: null })),
});

test('a stored record with more than 11,000 headers is truncated to 10,000, and later records are still read', () => {
  const records = decodeRecords(encodeBatch([11_000, 11_001, 1].map(withHeaders)));
  expect(records.map(({ headers }) => headers.at(-1).key)).toEqual(['10999', '9999', '0']);
  expect(records.map(({ value }) => `${value}`)).toEqual(['v', 'v', 'v']);
});

const plain = Buffer.alloc(5 * 1024 * 1024, 'a text that repeats');

test.each([
  ['gzip', 'gzip', () => compress('gzip', plain)],
  ['zstd', 'zstd', () => compress('zstd', plain)],
  ['lz4', 'lz4', () => compress('lz4', plain)],
  ['framed snappy', 'snappy', () => compress('snappy', plain)],
  ['raw snappy', 'snappy', () => compressSync(plain)],
])('large %s input is decompressed up to the limit without blocking the event loop', async (name, codec, make) => {
  const compressed = make();
  let hasYielded = false;
  setImmediate(() => {
    hasYielded = true;
  });
  expect(plain.equals(await decompressAsync(codec, compressed, plain.length))).toBe(true);
  // a pool thread may finish before the event loop runs its immediates
  if (codec === 'lz4' || name === 'framed snappy') expect(hasYielded).toBe(true);
  await expect(decompressAsync(codec, compressed, plain.length - 1)).rejects.toMatchObject({ code: 'BATCH_INVALID' });
});

test('encoding a batch incrementally produces the same bytes', async () => {
  const records = Array.from({ length: 3000 }, (_, at) => withHeaders(at % 5));
  let now = 0;
  const paced = await encodeBatchPaced(records, new Pace({ monotonic: () => (now += 10) }));
  expect(now).toBeGreaterThan(10);
  expect(Buffer.from(paced).equals(encodeBatch(records))).toBe(true);
});
