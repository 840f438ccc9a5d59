import type { FileHandle } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import type { FileCache } from '../src/file-cache.ts';
import { SegmentPaths } from '../src/segment/segment-files.ts';
import { SegmentLog } from '../src/segment/segment-log.ts';
import { encodeIndexHeader, SparseIndex } from '../src/segment/sparse-index.ts';
import type { LogFile } from '../src/wal/log-reads.ts';
import { batch } from './batches.ts';
import { commitTo, takePiece } from './buffers.ts';

const BASE = 10;
const INTERVAL = 4096;
const HEADER_BYTES = 61;
const paths = new SegmentPaths('/r');
const LOG = paths.of('a', 'log');
const INDEX = paths.of('a', 'index');

interface StoredBatch {
  readonly base: number;
  readonly next: number;
  readonly timestamp: number;
  readonly bytes: Buffer;
  readonly position: number;
}

/**
 * Test data by seed: offset gaps, multi-record batches, unordered timestamps, and a batch larger than one scan step.
 */
const batchesBySeed = new Map<number, readonly StoredBatch[]>();
function stored(seed: number): readonly StoredBatch[] {
  const before = batchesBySeed.get(seed) ?? generateBatches(seed);
  batchesBySeed.set(seed, before);
  return before;
}

function generateBatches(seed: number): StoredBatch[] {
  const random = new SeededRandom(seed);
  const all: StoredBatch[] = [];
  let offset = BASE;
  let position = 0;
  for (let i = 0; i < 60; i++) {
    if (random.next() < 0.3) offset += 1 + Math.floor(random.next() * 5);
    const count = 1 + Math.floor(random.next() * 4);
    const size = i === 30 ? 200_000 : Math.floor(random.next() * 4000);
    const timestamp = Math.floor(random.next() * 1000);
    const bytes = batch(offset, size, count, timestamp);
    all.push({ base: offset, next: offset + count, timestamp, bytes, position });
    offset += count;
    position += bytes.length;
  }
  return all;
}

const fileOf = (batches: readonly StoredBatch[]): Buffer => Buffer.concat(batches.map(({ bytes }) => bytes));

/** A log stored entirely in its file, with its index. Every file read is recorded. */
function logInFile(
  batches: readonly StoredBatch[],
  { end = batches.at(-1)?.next ?? BASE, file = fileOf(batches) } = {},
) {
  const whole = new SparseIndex(INTERVAL);
  for (const { base, position, timestamp } of batches) whole.add(base, position, timestamp);
  const files = new Map([
    [LOG, file],
    [INDEX, Buffer.concat([encodeIndexHeader(BASE), whole.encode(0)])],
  ]);
  const reads: string[] = [];
  const cache = {
    with: async (path: string, create: boolean, use: (file: FileHandle) => Promise<unknown>) => {
      expect(create).toBe(false);
      const bytes = files.get(path);
      if (bytes === undefined) throw Object.assign(new Error('no such file'), { code: 'ENOENT' });
      return await use({
        read: async (into: Buffer, at: number, length: number, position: number) => {
          reads.push(`${path === LOG ? 'log' : 'index'} ${position} ${length}`);
          if (position >= bytes.length) return 0;
          return bytes.copy(into, at, position, Math.min(bytes.length, position + length));
        },
      } as unknown as FileHandle); // only `read` is used
    },
  } as FileCache;
  const bytes = files.get(LOG)?.length ?? 0;
  const index = new SparseIndex(INTERVAL, {
    count: whole.count,
    lastPosition: whole.lastPosition,
    maxTimestamp: whole.maxTimestamp,
  });
  const log = new SegmentLog('a', paths, cache, { base: BASE, end, bytes, index });
  return { log, files, reads, whole };
}

const SEEDS = [1, 2, 3];

describe('a segment in its file', () => {
  test.each(SEEDS)('returns whole batches from every offset: seed %i', async (seed) => {
    const batches = stored(seed);
    const end = (batches.at(-1)?.next ?? 0) + 3;
    const file = fileOf(batches);
    for (let from = BASE; from <= end + 1; from++) {
      // a new log each time, so that no cached read position helps
      const { log } = logInFile(batches, { end, file });
      for (const maxBytes of [1, 5000, 1 << 20]) {
        const read = await logInFile(batches, { end, file }).log.read(from, maxBytes);
        const first = batches.findIndex(({ next }) => next > from);
        if (first < 0) expect(read).toEqual({ bytes: new Uint8Array(0), next: end });
        else {
          const wanted: StoredBatch[] = [];
          let sum = 0;
          for (const one of batches.slice(first)) {
            if (wanted.length > 0 && sum + one.bytes.length > maxBytes) break;
            wanted.push(one);
            sum += one.bytes.length;
          }
          expect(read.next).toBe(wanted.at(-1)?.next);
          expect(Buffer.concat(wanted.map(({ bytes }) => bytes)).equals(read.bytes)).toBe(true);
        }
      }
      expect(log.end).toBe(end);
    }
  });

  test.each(SEEDS)('finds the first batch at or after every timestamp: seed %i', async (seed) => {
    const batches = stored(seed);
    const file = fileOf(batches);
    for (let timestamp = -1; timestamp <= 1001; timestamp += 7) {
      const wanted = batches.find((one) => one.timestamp >= timestamp)?.base;
      expect(await logInFile(batches, { file }).log.offsetForTimestamp(timestamp)).toBe(wanted);
    }
    const maxTimestamp = Math.max(...batches.map(({ timestamp }) => timestamp));
    expect(await logInFile(batches).log.offsetForTimestamp(maxTimestamp)).toBe(
      batches.find((one) => one.timestamp === maxTimestamp)?.base,
    );
  });

  test('reads at most one index interval of a large batch that does not fit', async () => {
    const batches = stored(1);
    const { log, reads } = logInFile(batches);
    await log.loadIndex();
    reads.length = 0;
    const position = batches[30]?.position ?? 0;
    expect((await log.read(BASE, position + 150_000)).next).toBe(batches[29]?.next);
    expect(reads).toHaveLength(1);
    expect(Number(reads[0]?.split(' ')[2])).toBeLessThanOrEqual(position + INTERVAL);
  });

  test.each([
    ['small', 10, 1],
    ['large', 30, 2],
  ])('a single %s batch is not read again, or in parts, after the search for it', async (_, at, count) => {
    const { log, reads } = logInFile(stored(1));
    await log.loadIndex();
    reads.length = 0;
    const { base, bytes } = stored(1)[at];
    expect(bytes.equals((await log.read(base, 1)).bytes)).toBe(true);
    expect(reads).toHaveLength(count);
  });

  test('twenty readers at the same position each need one read', async () => {
    const { log, reads } = logInFile(stored(1));
    const { next } = await log.read(BASE, 1);
    reads.length = 0;
    for (let reader = 0; reader < 20; reader++) await log.read(next, 1 << 20);
    expect(reads).toHaveLength(20);
  });

  test('needs no read for a timestamp after the last batch, or for an empty segment', async () => {
    const batches = stored(1);
    const { log, reads } = logInFile(batches);
    expect(await log.offsetForTimestamp(5000)).toBeUndefined();
    expect(reads).toEqual([]);
    const empty = logInFile([], { end: BASE + 4 });
    expect(await empty.log.offsetForTimestamp(-(2 ** 53))).toBeUndefined();
    for (const from of [BASE, BASE + 2, BASE + 4])
      expect(await empty.log.read(from, 100)).toEqual({ bytes: new Uint8Array(0), next: BASE + 4 });
    expect(empty.reads).toEqual([]);
  });

  test.each([0, 1, 2, 3, 4])('resumes without a search where one of the last four reads ended: %i', async (which) => {
    const batches = stored(2);
    const { log, reads } = logInFile(batches);
    const ends: { readonly next: number; readonly position: number }[] = [];
    for (const at of [3, 12, 20, 40, 50]) {
      const one = batches[at];
      if (one === undefined) throw new Error('the test data has too few batches');
      expect((await log.read(one.base, 1)).next).toBe(one.next);
      ends.push({ next: one.next, position: one.position + one.bytes.length });
    }
    reads.length = 0;
    const { next = 0, position = 0 } = ends[which] ?? {};
    await log.read(next, 1);
    expect(reads.length).toBeGreaterThan(0);
    // the next batch may be larger than the header that is read first, so there can be two reads
    expect(reads.every((read) => read.startsWith(`log ${position} `))).toBe(which > 0);
  });

  test('scans few bytes before the target', async () => {
    const batches = stored(3);
    const last = batches.at(-1);
    const { log, reads } = logInFile(batches);
    expect((await log.read(last?.base ?? 0, 1)).next).toBe(last?.next);
    const positions = reads.filter((read) => read.startsWith('log')).map((read) => Number(read.split(' ')[1]));
    expect((last?.position ?? 0) - Math.min(...positions)).toBeLessThan(2 * INTERVAL + 4100);
  });
});

/**
 * Puts the first `inFile` batches in the segment file, the following ones up to index `inLog` in a WAL file (four per
 * entry), and the rest in memory.
 */
function splitLog(batches: readonly StoredBatch[], inFile: number, inLog: number, end = batches.at(-1)?.next ?? BASE) {
  const { log, files } = logInFile(batches.slice(0, inFile));
  // the file does not exist until something is written to it
  if (inFile === 0) files.delete(LOG);
  const logged = Buffer.concat([Buffer.alloc(1000), ...batches.slice(inFile, inLog).map(({ bytes }) => bytes)]);
  const state = { beforeRead: async (): Promise<void> => {} };
  const file = {
    hold: () => {},
    release: () => {},
    read: async (into: Buffer, at: number, length: number, position: number) => {
      await state.beforeRead();
      return logged.copy(into, at, position, position + length);
    },
  } as unknown as LogFile; // only these methods are used
  let place = 1000;
  for (let at = inFile; at < inLog; at += 4) {
    const bytes = Buffer.concat(batches.slice(at, Math.min(inLog, at + 4)).map((one) => one.bytes));
    log.adopt(bytes, file, place);
    place += bytes.length;
  }
  for (const { bytes, next } of batches.slice(inLog)) commitTo(log, bytes, next);
  log.end = end;
  /** Moves this many bytes from the log to the file, then overwrites them in the log, as reuse would. */
  const move = async (bytes: number): Promise<void> => {
    const { beforeRead } = state;
    state.beforeRead = async () => {};
    const { tail } = log;
    const piece = { position: tail.start, bytes: Buffer.alloc(tail.isInLog ? tail.pieceBytes(bytes) : 0) };
    await tail.copyFromLog(piece.bytes, 0, piece.position, piece.bytes.length);
    state.beforeRead = beforeRead;
    if (piece.bytes.length === 0) return;
    const before = files.get(LOG) ?? Buffer.alloc(0);
    expect(before.length).toBe(piece.position);
    files.set(LOG, Buffer.concat([before, piece.bytes]));
    tail.written(piece.position + piece.bytes.length);
    const from = 1000 + piece.position - (batches[inFile]?.position ?? 0);
    logged.fill(0xee, from, from + piece.bytes.length);
  };
  return { log, files, state, move };
}

describe('a segment in its file, in the log, and in memory', () => {
  test.each([
    [0, 0],
    [0, 25],
    [0, 60],
    [20, 20],
    [20, 40],
    [30, 31],
    [29, 60],
    [59, 59],
  ])('is read across all of them: %i batches in the file, up to %i in the log', async (inFile, inLog) => {
    const batches = stored(2);
    const all = Buffer.concat(batches.map(({ bytes }) => bytes));
    const { log } = splitLog(batches, inFile, inLog);
    expect([log.bytes, log.end, log.index.maxTimestamp]).toEqual([
      all.length,
      batches.at(-1)?.next,
      Math.max(...batches.map(({ timestamp }) => timestamp)),
    ]);
    await log.loadIndex();
    expect(log.index.entries).toEqual(logInFile(batches).whole.entries);
    for (const one of batches)
      for (const maxBytes of [1, 9000, 1 << 20]) {
        // both a fresh log and one that continues from earlier reads
        for (const of of batches.indexOf(one) % 7 === 0 ? [splitLog(batches, inFile, inLog).log, log] : [log]) {
          const { bytes, next } = await of.read(one.base, maxBytes);
          expect(all.subarray(one.position, one.position + bytes.length).equals(bytes)).toBe(true);
          const following = batches.find(({ position }) => position >= one.position + bytes.length);
          expect(next).toBe(following === undefined ? log.end : batches[batches.indexOf(following) - 1]?.next);
          expect(bytes.length).toBeLessThanOrEqual(Math.max(maxBytes, one.bytes.length));
        }
      }
    for (let timestamp = 0; timestamp <= 1000; timestamp += 50)
      expect(await log.offsetForTimestamp(timestamp)).toBe(batches.find((one) => one.timestamp >= timestamp)?.base);
  });

  test.each([1, 2, 5, 1000])('is read completely while the log is copied to the file in %i steps', async (turns) => {
    const batches = stored(3);
    const all = Buffer.concat(batches.map(({ bytes }) => bytes));
    for (const inFile of [0, 10]) {
      const { log, state, move } = splitLog(batches, inFile, 50);
      let left = turns;
      state.beforeRead = async () => {
        if (left-- > 0) await move(turns === 1 ? all.length : 3000);
      };
      const { bytes, next } = await log.read(BASE, all.length);
      expect(all.equals(bytes)).toBe(true);
      expect(next).toBe(log.end);
      expect(left).toBeLessThan(turns);
    }
  });
});

test('a sequential read into a trailing gap returns no data', async () => {
  const batches = stored(1);
  const last = batches.at(-1);
  if (last === undefined) throw new Error('the test data has no batches');
  const { log } = logInFile(batches, { end: last.next + 5 });
  expect((await log.read(last.base, 1)).next).toBe(last.next);
  expect(await log.read(last.next, 100)).toEqual({ bytes: new Uint8Array(0), next: last.next + 5 });
});

describe('the index of a segment', () => {
  test('is loaded once for concurrent callers', async () => {
    const batches = stored(1);
    const { log, reads, whole } = logInFile(batches);
    await Promise.all([log.loadIndex(), log.loadIndex(), log.offsetForTimestamp(500)]);
    expect(reads.filter((read) => read.startsWith('index'))).toEqual([`index 0 ${(whole.count + 1) * 32}`]);
    expect(log.index.entries).toEqual(whole.entries);
    await log.loadIndex();
    expect(reads.filter((read) => read.startsWith('index'))).toHaveLength(1);
    expect(log.indexSaved).toBe(whole.count);
  });

  test.each([
    ['is missing', () => undefined],
    ['is truncated', (bytes: Buffer) => bytes.subarray(0, -1)],
    ['is damaged', (bytes: Buffer) => bytes.map((byte, at) => (at === 40 ? byte ^ 1 : byte))],
  ])('is rebuilt from the log when it %s, and saved again from the start', async (_, change) => {
    const { log, files, whole } = logInFile(stored(1));
    const changed = change(files.get(INDEX) ?? Buffer.alloc(0));
    if (changed === undefined) files.delete(INDEX);
    else files.set(INDEX, Buffer.from(changed));
    await log.loadIndex();
    expect(log.index.entries).toEqual(whole.entries);
    expect(log.index.unloaded).toBe(0);
    expect(log.indexSaved).toBe(0);
  });

  test('is loaded again after a failure', async () => {
    const { log, files, whole } = logInFile(stored(1));
    const bytes = files.get(LOG) ?? Buffer.alloc(0);
    files.delete(INDEX);
    files.delete(LOG);
    await expect(log.loadIndex()).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
    files.set(LOG, bytes);
    await log.loadIndex();
    expect(log.index.entries).toEqual(whole.entries);
  });

  test('is rebuilt only for the saved part, because later entries are in memory', async () => {
    const batches = stored(2);
    const { log, files } = logInFile(batches.slice(0, 40));
    for (const { bytes, next } of batches.slice(40)) commitTo(log, bytes, next);
    files.delete(INDEX);
    await log.loadIndex();
    expect(log.index.entries).toEqual(logInFile(batches).whole.entries);
  });
});

describe('an externally modified file', () => {
  const readErrorAfter = async (change: (files: Map<string, Buffer>, log: SegmentLog) => void, from = BASE + 60) => {
    const { log, files } = logInFile(stored(1));
    change(files, log);
    return await log.read(from, 100).then(
      () => undefined,
      (error: unknown) => error,
    );
  };

  test('is reported as lost when missing, unless the segment was deleted', async () => {
    expect(await readErrorAfter((files) => files.delete(LOG))).toMatchObject({
      code: 'SEGMENT_LOST',
      where: expect.stringContaining(LOG),
    });
    expect(
      await readErrorAfter((files, log) => {
        files.delete(LOG);
        log.deleted = true;
      }),
    ).toMatchObject({ code: 'SEGMENT_UNKNOWN' });
    expect(
      await readErrorAfter((files, log) => {
        files.set(LOG, Buffer.alloc(0));
        log.deleted = true;
      }),
    ).toMatchObject({ code: 'SEGMENT_UNKNOWN' });
  });

  test('is reported when truncated, with the expected byte position', async () => {
    const { log, files } = logInFile(stored(1));
    files.set(LOG, (files.get(LOG) ?? Buffer.alloc(0)).subarray(0, 70));
    await expect(log.read(BASE, 100)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('The file of the segment ends before byte 100 '),
    });
  });

  test("passes on the disk's error when a read fails", async () => {
    const broken = { with: () => Promise.reject(Object.assign(new Error('i/o'), { code: 'EIO' })) };
    const index = new SparseIndex(INTERVAL);
    const log = new SegmentLog('a', paths, broken as unknown as FileCache, { base: BASE, end: 20, bytes: 500, index });
    await expect(log.read(BASE, 100)).rejects.toMatchObject({ code: 'EIO' });
  });

  test.each([
    ['smaller than a header', () => HEADER_BYTES - 13],
    ['larger than what is left', (left: number) => left - 12 + 1],
  ])('is reported when a batch length is %s, both when reading and when skipping the batch', async (_, length) => {
    const batches = stored(1);
    for (const at of [0, 25]) {
      const one = batches[at];
      if (one === undefined) throw new Error('the test data has too few batches');
      const garble = (files: Map<string, Buffer>): void => {
        const bytes = files.get(LOG) ?? Buffer.alloc(0);
        bytes.writeInt32BE(length(bytes.length - one.position), one.position + 8);
      };
      const expectedError = {
        code: 'CORRUPT',
        message: expect.stringContaining(`Expected a batch at byte ${one.position}, but found none`),
      };
      expect(await readErrorAfter(garble, one.base)).toMatchObject(expectedError);
      // Without the index, the rebuild also finds the bad length when it is between two index entries.
      const { log, files } = logInFile(batches);
      garble(files);
      files.delete(INDEX);
      await expect(log.loadIndex()).rejects.toMatchObject(expectedError);
    }
  });

  test('is reported when it ends with less than a header', async () => {
    const batches = stored(1);
    const last = batches.at(-1);
    if (last === undefined) throw new Error('the test data has no batches');
    const { files } = logInFile(batches);
    const bytes = Buffer.concat([files.get(LOG) ?? Buffer.alloc(0), Buffer.alloc(30)]);
    const facts = { base: BASE, end: last.next + 1, bytes: bytes.length, index: new SparseIndex(INTERVAL) };
    const read = async (_: Buffer, at: number, length: number, position: number) => {
      return bytes.copy(_, at, position, position + length);
    };
    const cache = { with: (_: string, __: boolean, use: (file: FileHandle) => unknown) => use({ read } as never) };
    const openLog = () => new SegmentLog('a', paths, cache as unknown as FileCache, facts);
    const expectedError = {
      code: 'CORRUPT',
      message: expect.stringContaining(`Expected a batch at byte ${last.position + last.bytes.length}`),
    };
    await expect(openLog().read(last.next, 100)).rejects.toMatchObject(expectedError);
    const log = openLog();
    await log.read(last.base, 1);
    await expect(log.read(last.next, 100)).rejects.toMatchObject(expectedError);
  });

  test('is not wrongly reported when the last batch has the minimum size', async () => {
    const [first, small] = [batch(BASE, 300), batch(BASE + 1, 0)];
    const stored = [
      { base: BASE, next: BASE + 1, timestamp: 1000 + BASE, bytes: first, position: 0 },
      { base: BASE + 1, next: BASE + 2, timestamp: 1001 + BASE, bytes: small, position: first.length },
    ];
    expect((await logInFile(stored).log.read(BASE + 1, 1)).bytes).toEqual(small);
    // The same, when the small batch is the first of a scan step.
    const cut = 64 * 1024 - 61;
    const large = [
      { base: BASE, next: BASE + 1, timestamp: 1000 + BASE, bytes: batch(BASE, cut), position: 0 },
      { base: BASE + 1, next: BASE + 2, timestamp: 1001 + BASE, bytes: small, position: cut + 61 },
    ];
    expect((await logInFile(large).log.read(BASE + 1, 1)).bytes).toEqual(small);
  });

  test('is not wrongly reported for batches of the smallest and largest possible size', async () => {
    const [small, last] = [batch(BASE, 0), batch(BASE + 1, 300)];
    const stored = [
      { base: BASE, next: BASE + 1, timestamp: 1000 + BASE, bytes: small, position: 0 },
      { base: BASE + 1, next: BASE + 2, timestamp: 1001 + BASE, bytes: last, position: small.length },
    ];
    const { log, files } = logInFile(stored);
    expect((await log.read(BASE, 1)).bytes).toEqual(small);
    expect((await logInFile(stored).log.read(BASE + 1, 1)).bytes).toEqual(last);
    files.delete(INDEX);
    await log.loadIndex();
    expect(await log.offsetForTimestamp(1001 + BASE)).toBe(BASE + 1);
  });
});

describe('recent data', () => {
  test.each(SEEDS)('is returned up to the last whole batch that fits: seed %i', (seed) => {
    const all = stored(seed);
    const log = new SegmentLog('a', paths, {}, { base: BASE, end: BASE, bytes: 0, index: new SparseIndex(INTERVAL) });
    for (const { bytes, next } of all) commitTo(log, bytes, next);
    for (const [at, { base, position, bytes }] of all.entries())
      for (const maxBytes of [bytes.length - 1, bytes.length, 10_000, 50_000, 250_000]) {
        const fitting = all.slice(at).filter((one) => one.position + one.bytes.length <= position + maxBytes);
        const read = log.readRecent(base, maxBytes, Buffer.allocUnsafe);
        expect(read?.next).toBe(fitting.at(-1)?.next);
        expect(Buffer.concat(fitting.map((one) => one.bytes)).equals(read?.bytes ?? Buffer.of())).toBe(true);
      }
  });

  test.each(SEEDS)('is what an ordinary read returns, and stays intact after write-back: seed %i', async (seed) => {
    const random = new SeededRandom(seed);
    const pick = (below) => Math.floor(random.next() * below);
    const cache = {
      with: (_path, _create, use) =>
        use({ read: async (into, at, length, position) => file.copy(into, at, position, position + length) }),
    };
    const logs = [0, 1].map(
      () => new SegmentLog('a', paths, cache, { base: BASE, end: BASE, bytes: 0, index: new SparseIndex(INTERVAL) }),
    );
    const [log, reference] = logs;
    const kept = [];
    let file = Buffer.alloc(0);
    for (let step = 0; step < 600; step++) {
      const count = 1 + pick(3);
      const bytes = batch(log.end, pick(10) === 0 ? pick(40_000) : pick(600), count, step);
      const next = log.end + count;
      for (const one of logs) commitTo(one, bytes, next);
      if (pick(15) === 0) file = Buffer.concat([file, await takePiece(log.tail, 20_000)]);
      const [from, maxBytes] = [Math.max(BASE, next - 1 - pick(40)), [1, 5000, 1 << 20][pick(3)]];
      const recent = log.readRecent(from, maxBytes, Buffer.allocUnsafe);
      if (recent !== undefined) kept.push([recent, await reference.read(from, maxBytes)]);
    }
    expect(kept.length).toBeGreaterThan(150);
    for (const [recent, expected] of kept) {
      expect(recent.next).toBe(expected.next);
      expect(recent.bytes.equals(expected.bytes)).toBe(true);
    }
  });
});
