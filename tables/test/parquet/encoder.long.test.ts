import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { CODECS } from '@robustmq/core/internal/batch';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { parquetMetadata } from 'hyparquet';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { DAY_MS } from '../../src/days.ts';
import { batchOf, NOW, openEncoder, requestOf, rowsOf } from './harness.ts';

const MEMORY_BYTES = 2 ** 20;
const { encoder } = openEncoder(afterAll, { memoryBytes: MEMORY_BYTES });
const rowsFor = async (batches, from = 0) => rowsOf(...(await encoder.encode(requestOf(batches, from))).files);
const noise = (seed, outputLength) => createHash('shake128', { outputLength }).update(`${seed}`).digest();

test.each(CODECS)('keeps every part of a record: %s', async (codec) => {
  const [key, value, baseOffset] = [Buffer.of(), Buffer.of(0, 255), 2 ** 40];
  const headers = [
    { key: 'é', value },
    { key: 'é', value: null },
  ];
  const batch = batchOf([{}, { key, value, headers }, { timestamp: NOW + 1 }], { codec, baseOffset });
  const { files } = await encoder.encode({
    ...requestOf([]),
    shards: [{ shard: 7, from: baseOffset + 1, batches: [batch] }],
  });
  expect(await rowsOf(...files)).toEqual([
    {
      shard: 7,
      offset: 2n ** 40n + 1n,
      timestamp: BigInt(NOW) * 1000n,
      key,
      value,
      headers: [headers[0], { key: 'é' }],
    },
    { shard: 7, offset: 2n ** 40n + 2n, timestamp: BigInt(NOW + 1) * 1000n, headers: [] },
  ]);
  const [{ stats, content }] = files;
  expect(stats).toEqual({
    day: NOW / DAY_MS,
    rows: 2,
    bytes: content.length,
    shards: [7, 7],
    offsets: [baseOffset + 1, baseOffset + 2],
    timestamps: [NOW, NOW + 1],
  });
  expect(parquetMetadata(content).schema.flatMap(({ field_id }) => field_id ?? [])).toEqual([
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
  ]);
});

test("stores the consumer's timestamp, clamped to the years 1 to 9999", async () => {
  const batches = [-1, 2 ** 52, -(2 ** 52)].map((timestamp, baseOffset) => batchOf([{ timestamp }], { baseOffset }));
  const { files, undecoded } = await encoder.encode(
    requestOf([...batches, batchOf([{}], { baseOffset: 3, logAppendTime: 5 })]),
  );
  expect((await rowsOf(...files)).map(({ timestamp, error }) => [timestamp, error])).toEqual([
    [-1000n, undefined],
    [253_402_300_799_999_000n, expect.stringContaining(` ${2 ** 52} `)],
    [-62_135_596_800_000_000n, expect.stringContaining(` -${2 ** 52} `)],
    [5000n, undefined],
  ]);
  expect(files.map(({ stats }) => stats.day)).toEqual([-1, 2_932_896, -719_162, 0]);
  expect(undecoded).toBe(2);
});

test('replaces invalid UTF-8 in a header name', async () => {
  const batch = Buffer.from(batchOf([{ headers: [{ key: 'name', value: null }] }]));
  batch[batch.lastIndexOf('name')] = 0xff;
  expect((await rowsFor([batch]))[0].headers).toEqual([{ key: '\ufffdame' }]);
});

test.each(CODECS)('a damaged batch gives all its records, or one row with its bytes: %s', async (codec) => {
  const random = new SeededRandom(1);
  let undecodable = 0;
  for (let round = 0; round < 30; round++) {
    const batch = Buffer.from(batchOf([{ value: noise(round, 9) }, {}], { codec }));
    batch[61 + Math.floor(random.next() * (batch.length - 61))] = random.next() * 256;
    const rows = await rowsFor([batch, batchOf([{}], { baseOffset: 2 })]);
    const isKept = rows[0].error !== undefined && batch.equals(rows[0].value);
    expect(rows.map(({ offset }) => Number(offset)).sort()).toEqual(isKept ? [0, 2] : [0, 1, 2]);
    undecodable += Number(isKept);
  }
  expect(undecodable).toBeGreaterThan(0);
});

test.each([
  ['days', (at) => ({ timestamp: NOW + at * DAY_MS })],
  ['bytes', (at) => ({ value: noise(at, 1000) })],
])('stops at its limit of %s, and resumes without a gap', async (_limit, recordAt) => {
  const records = Array.from({ length: 200 }, (_, at) => recordAt(at));
  const batches = [batchOf(records)];
  const results = [];
  for (let from = 0; from !== undefined; from = results.at(-1).stoppedAt?.offset)
    results.push(await encoder.encode(requestOf(batches, from)));
  const rows = await rowsOf(...results.flatMap(({ files }) => files));
  expect(results.length).toBeGreaterThan(1);
  expect(rows.map(({ offset }) => Number(offset))).toEqual([...records.keys()]);
});

test.each([
  [true, 'change days often', (at) => at % 40],
  [undefined, 'have few days', (at) => at % 3],
  [undefined, 'are in order', (at) => Math.floor(at / 300)],
])('isScattered is %s for records that %s', async (expected, _, dayAt) => {
  const records = Array.from({ length: 12_000 }, (_, at) => ({ timestamp: NOW + dayAt(at) * DAY_MS }));
  expect((await openEncoder(onTestFinished).encoder.encode(requestOf([batchOf(records)]))).isScattered).toBe(expected);
});

test('runs give the same rows as their batches, in one file a day', async () => {
  const { encoder } = openEncoder(onTestFinished);
  const headers = [
    { key: 'é', value: Buffer.of(0) },
    { key: '', value: null },
  ];
  const records = Array.from({ length: 300 }, (_, at) => ({
    timestamp: ((at % 150) - 75) * DAY_MS,
    ...(at % 7 > 0 && { key: noise(at, at % 3), value: noise(at, at), headers }),
  }));
  const damaged = Buffer.from(batchOf([{}], { baseOffset: 2 ** 40 })).fill(0xff, 61);
  const batches = [
    batchOf(records, { codec: 'zstd' }),
    batchOf([{ timestamp: 2 ** 52 }], { baseOffset: 300 }),
    damaged,
  ];
  const filesOf = async (requestAfter) => {
    const files = [];
    for (let rows = 0; rows < 302; rows = files.reduce((sum, { stats }) => sum + stats.rows, 0))
      files.push(...(await encoder.encode(requestAfter(rows))).files);
    return files;
  };
  const { shards, ...request } = requestOf(batches);
  const runs = (await encoder.split(shards)).runs.map(({ content }) => content);
  const sorted = await filesOf((skip) => ({ ...request, runs, skip }));
  const byOffset = async (files) => (await rowsOf(...files)).sort((a, b) => Number(a.offset - b.offset));
  expect(await byOffset(sorted)).toEqual(await byOffset(await filesOf((from) => requestOf(batches, from))));
  expect(sorted).toHaveLength(152);
});

test('splits a highly compressed batch into bounded row groups', async () => {
  const { files } = await encoder.encode(
    requestOf([batchOf(Array(300).fill({ value: Buffer.alloc(1000) }), { codec: 'zstd' })]),
  );
  const sizes = parquetMetadata(files[0].content).row_groups.map((group) => Number(group.total_byte_size));
  expect(files[0].stats.rows).toBe(300);
  expect(Math.max(...sizes)).toBeLessThan(MEMORY_BYTES / 16);
});

test('writes a record that is larger than its memory, and leaves the input intact', async () => {
  const value = noise(0, 2 * MEMORY_BYTES);
  const batches = [batchOf([{ value }])];
  for (const [row] of await Promise.all([rowsFor(batches), rowsFor(batches)]))
    expect(value.equals(row.value)).toBe(true);
});

describe('the thread', () => {
  const request = requestOf([batchOf([{}, {}])]);

  /** Returns while the thread is still loading its modules. */
  async function start() {
    const { encoder, clock } = openEncoder(onTestFinished);
    const started = once(process, 'worker');
    const outcome = encoder.encode(request).catch((error) => error);
    const [worker] = await started;
    return { encoder, clock, worker, outcome };
  }

  test('is replaced after it has died', async () => {
    const { encoder, worker, outcome } = await start();
    await worker.terminate();
    expect(await outcome).toMatchObject({ code: 'IO_ERROR' });
    expect((await encoder.encode(request)).files[0].stats.rows).toBe(2);
  });

  test('is replaced if it does not answer', async () => {
    const { encoder, clock, worker, outcome } = await start();
    worker.removeAllListeners('message');
    await clock.advance(120_000);
    expect(await outcome).toMatchObject({ code: 'TIMEOUT' });
    expect((await encoder.encode(request)).files[0].stats.rows).toBe(2);
  });

  test('writes one record if its turn is already over', async () => {
    const clock = {
      monotonic: () => 0,
      timer(delayMs, run) {
        if (delayMs < 10_000) run();
        return { cancel() {} };
      },
    };
    const { encoder } = openEncoder(onTestFinished, { clock });
    expect((await encoder.encode(request)).stoppedAt).toEqual({ shard: 0, offset: 1 });
  });

  test('ends when it is idle, and starts again', async () => {
    const { encoder, clock, worker, outcome } = await start();
    await outcome;
    await Promise.all([once(worker, 'exit'), clock.advance(300_000)]);
    expect((await encoder.encode(request)).files[0].stats.rows).toBe(2);
  });

  test('rejects running and later calls once it is closed', async () => {
    const { encoder, clock, outcome } = await start();
    await encoder.close();
    expect(await outcome).toMatchObject({ code: 'CLOSED' });
    await expect(encoder.encode(request)).rejects.toMatchObject({ code: 'CLOSED' });
    expect(clock.pending).toBe(0);
  });
});
