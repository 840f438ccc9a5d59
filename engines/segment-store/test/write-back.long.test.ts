import type { FileHandle } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { FileCache } from '../src/file-cache.ts';
import { OpenSegment } from '../src/segment/open-segment.ts';
import { SegmentPaths } from '../src/segment/segment-files.ts';
import { SegmentLog } from '../src/segment/segment-log.ts';
import { SparseIndex } from '../src/segment/sparse-index.ts';
import type { LogFile } from '../src/wal/log-reads.ts';
import { syncLog, WriteBack } from '../src/write-back.ts';
import { batch } from './batches.ts';
import { commitTo, newBuffer, ringIn } from './buffers.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';

/** The size of a block, so that the memory pinned equals the bytes committed. */
const BATCH_BYTES = 20_000;
const MIB = 1024 * 1024;
const paths = new SegmentPaths('/r');
const logPath = (id: string) => paths.of(id, 'log');
const settle = async () => {
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
};

/**
 * With these limits, a segment is written back once it holds five batches. Above twenty batches in total the oldest
 * segments are written back, and at forty the writers wait.
 */
function setUp(options: { readonly segmentBytes?: number; readonly totalBytes?: number } = {}) {
  const disk = new MemoryDisk();
  const cache = new FileCache(disk.fs, () => 16);
  const full: string[] = [];
  const { totalBytes = 20 * BATCH_BYTES } = options;
  const buffer = newBuffer(BATCH_BYTES, 1000, { keptBytes: totalBytes / 2, residentBytes: 2 * totalBytes });
  const ring = ringIn(buffer);
  const writeBack = new WriteBack({
    cache,
    buffer,
    segmentBytes: 5 * BATCH_BYTES,
    totalBytes,
    onFull: (detail: string) => full.push(detail),
    ...options,
  });
  const segments: OpenSegment[] = [];
  const segment = (id: string): OpenSegment => {
    const log = new SegmentLog(id, paths, cache, { base: 0, end: 0, bytes: 0, index: new SparseIndex(4096) });
    const made = new OpenSegment({ id, number: segments.length + 1, nonce: 7, base: 0, epoch: 1, log });
    segments.push(made);
    return made;
  };
  const commit = (to: OpenSegment, count: number): void => {
    for (let i = 0; i < count; i++) {
      const offset = to.log.end;
      commitTo(to.log, batchAt(offset), offset + 1, ring);
      writeBack.committed(to);
    }
  };
  const written = (id: string): number => (disk.files.get(logPath(id))?.length ?? 0) / BATCH_BYTES;
  const writes = (): string[] => disk.calls.filter((call) => call.startsWith('write'));
  /** Asserts that every byte of each segment is in its file or in memory, and that the memory accounting is right. */
  const nothingIsLost = async (): Promise<void> => {
    let held = 0;
    for (const one of segments.filter(({ deleted }) => !deleted)) {
      const { bytes } = await one.log.read(0, 1 << 30);
      expect(Buffer.from(bytes).equals(bytesOf(one.log.end)), one.id).toBe(true);
      held += one.log.tail.held;
    }
    expect(writeBack.heldBytes).toBe(held);
  };
  return { disk, buffer, writeBack, full, segment, commit, written, writes, nothingIsLost };
}

const made: Buffer[] = [];
function batchAt(offset: number): Buffer {
  made[offset] ??= batch(offset, BATCH_BYTES - 61);
  return made[offset];
}
const bytesOf = (end: number): Buffer => Buffer.concat(Array.from({ length: end }, (_, i) => batchAt(i)));

/** Blocks every disk call that starts with this prefix until `free` is called. */
function blockCalls(disk: MemoryDisk, prefix: string) {
  const waiting: (() => void)[] = [];
  disk.hold = (call) => (call.startsWith(prefix) ? new Promise<void>((resolve) => waiting.push(resolve)) : undefined);
  const free = async (): Promise<void> => {
    disk.hold = () => undefined;
    for (const go of waiting.splice(0)) go();
    await settle();
  };
  return { waiting, free };
}

describe('committed data', () => {
  test('stays in memory until the segment reaches its size threshold, and is then written in one call', async () => {
    const w = setUp();
    const a = w.segment('a');
    w.commit(a, 4);
    await settle();
    expect(w.disk.calls).toEqual([]);
    expect([w.writeBack.heldBytes, a.unwritten]).toEqual([4 * BATCH_BYTES, true]);
    w.commit(a, 1);
    await settle();
    expect(w.disk.files.get(logPath('a'))?.equals(bytesOf(5))).toBe(true);
    expect([w.writeBack.heldBytes, a.unwritten, a.log.tail.bytes]).toEqual([0, false, 0]);
    expect(w.writes()).toHaveLength(1);
    // later data is appended
    w.commit(a, 5);
    await settle();
    expect(w.disk.files.get(logPath('a'))?.equals(bytesOf(10))).toBe(true);
    await w.nothingIsLost();
  });

  test('is written oldest first while the total exceeds the limit', async () => {
    const w = setUp();
    const segments = ['a', 'b', 'c', 'd', 'e', 'f'].map((id) => w.segment(id));
    for (const one of segments.slice(0, 5)) w.commit(one, 4);
    await settle();
    expect(w.disk.calls).toEqual([]);
    const last = segments[5] as OpenSegment;
    w.commit(last, 1);
    await settle();
    // two concurrent writes
    expect(w.writes()).toEqual([`write ${logPath('a')}`, `write ${logPath('b')}`]);
    expect(w.writeBack.heldBytes).toBe(13 * BATCH_BYTES);
    await w.nothingIsLost();
  });

  test('that arrives during a write is written next, once enough has accumulated', async () => {
    const w = setUp();
    const a = w.segment('a');
    const { waiting, free } = blockCalls(w.disk, 'write');
    w.commit(a, 5);
    await settle();
    w.commit(a, 4);
    expect(waiting).toHaveLength(1);
    await free();
    expect(w.written('a')).toBe(5);
    expect(a.unwritten).toBe(true);
    const again = blockCalls(w.disk, 'write');
    w.commit(a, 1);
    await settle();
    w.commit(a, 5);
    await again.free();
    expect(w.written('a')).toBe(15);
    expect(w.writes()).toHaveLength(3);
    await w.nothingIsLost();
  });

  test('is written for at most two segments at a time, with one write per segment', async () => {
    const w = setUp();
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((id) => w.segment(id)) as [
      OpenSegment,
      OpenSegment,
      OpenSegment,
      OpenSegment,
    ];
    const { waiting, free } = blockCalls(w.disk, 'write');
    w.commit(a, 5);
    await settle();
    // a second write of the same segment does not take another's slot
    w.commit(a, 6);
    w.commit(b, 5);
    w.commit(c, 5);
    w.commit(d, 1);
    await settle();
    expect(waiting).toHaveLength(2);
    expect(w.writes()).toEqual([`write ${logPath('a')}`, `write ${logPath('b')}`]);
    await free();
    expect([w.written('a'), w.written('b'), w.written('c'), w.written('d')]).toEqual([11, 5, 5, 0]);
    await w.nothingIsLost();
  });

  test('of a segment being written gets no second write when the total exceeds the limit', async () => {
    const w = setUp();
    const a = w.segment('a');
    const b = w.segment('b');
    const { waiting, free } = blockCalls(w.disk, 'write');
    w.commit(a, 30);
    await settle();
    w.commit(b, 1);
    await settle();
    expect(w.writes()).toEqual([`write ${logPath('a')}`, `write ${logPath('b')}`]);
    expect(waiting).toHaveLength(2);
    await free();
    await w.nothingIsLost();
  });

  test('is synced every four megabytes', async () => {
    const w = setUp({ segmentBytes: MIB, totalBytes: 100 * MIB });
    const a = w.segment('a');
    const perPiece = Math.floor(MIB / BATCH_BYTES);
    for (let i = 0; i < 4; i++) {
      w.commit(a, perPiece + 1);
      await settle();
    }
    // Each round commits 53 batches, of which 52 fit in one piece. The file must have been synced if and only if the
    // total has reached four megabytes.
    const before = 4 * (perPiece + 1) * BATCH_BYTES;
    expect(before >= 4 * MIB).toBe(w.disk.calls.some((call) => call.startsWith('sync')));
    expect(a.unsynced).toBeLessThan(4 * MIB);
    w.commit(a, 4 * perPiece);
    await w.writeBack.drain(a);
    const syncs = w.disk.calls.filter((call) => call === `sync ${logPath('a')}`).length;
    expect(syncs).toBe(1);
    expect(a.unsynced).toBeGreaterThan(0);
    await w.nothingIsLost();
  });
});

describe('a writer waiting for capacity', () => {
  test('waits while memory usage is at least twice the limit', async () => {
    const w = setUp({ segmentBytes: 1 << 30 });
    const a = w.segment('a');
    const b = w.segment('b');
    const { free } = blockCalls(w.disk, 'write');
    w.commit(a, 20);
    w.commit(b, 19);
    expect([w.writeBack.full, w.writeBack.room()]).toEqual([false, undefined]);
    w.commit(b, 1);
    expect(w.writeBack.full).toBe(true);
    let woken = 0;
    const waits = [0, 1].map(() => w.writeBack.room()?.then(() => woken++));
    expect(waits.every((one) => one !== undefined)).toBe(true);
    await settle();
    expect(woken).toBe(0);
    await free();
    expect(woken).toBe(2);
    expect([w.writeBack.full, w.writeBack.room()]).toEqual([false, undefined]);
    await w.nothingIsLost();
  });

  test('resumes exactly when enough pieces have been written', async () => {
    const w = setUp({ segmentBytes: 1 << 30, totalBytes: 2 * MIB });
    const a = w.segment('a');
    // the second round fills up and waits again
    for (let round = 0; round < 2; round++) {
      const gates: (() => void)[] = [];
      w.disk.hold = (call) =>
        call.startsWith('write') ? new Promise<void>((resolve) => gates.push(resolve)) : undefined;
      w.commit(a, Math.ceil((5 * MIB) / BATCH_BYTES));
      const woken: number[] = [];
      let completed = 0;
      void w.writeBack.room()?.then(() => woken.push(completed));
      await settle();
      for (let piece = 0; piece < 3; piece++) {
        expect(w.writeBack.full, `after ${piece}`).toBe(piece < 2);
        completed++;
        gates[piece]?.();
        await settle();
      }
      expect(woken).toEqual([2]);
      w.disk.hold = () => undefined;
      for (const go of gates) go();
      await w.writeBack.drain(a);
      expect(a.failure).toBeUndefined();
      await w.nothingIsLost();
    }
  });

  test('resumes when a segment is deleted', async () => {
    const w = setUp({ segmentBytes: 1 << 30 });
    const a = w.segment('a');
    w.disk.fault = () => errorWithCode('EIO');
    w.commit(a, 40);
    let woken = false;
    void w.writeBack.room()?.then(() => {
      woken = true;
    });
    await settle();
    expect(woken).toBe(false);
    a.deleted = true;
    w.writeBack.drop(a);
    await settle();
    expect([woken, w.writeBack.heldBytes]).toEqual([true, 0]);
  });
});

describe('a failed write', () => {
  test('leaves everything in memory, fails the writer, and is not retried automatically', async () => {
    const w = setUp();
    const a = w.segment('a');
    w.disk.fault = (call) => (call.startsWith('write') ? errorWithCode('EIO') : undefined);
    w.commit(a, 30);
    await settle();
    expect(a.failure).toMatchObject({ code: 'IO_ERROR', cause: { code: 'EIO' } });
    expect(w.full).toEqual([]);
    expect(a.mustRewrite).toBe(false);
    const { length } = w.writes();
    await settle();
    expect(w.writes()).toHaveLength(length);
    expect([w.writeBack.heldBytes, a.unwritten]).toEqual([30 * BATCH_BYTES, true]);
    await w.nothingIsLost();
    await expect(w.writeBack.drain(a)).rejects.toMatchObject({ code: 'EIO' });
    w.disk.fault = () => undefined;
    await w.writeBack.drain(a);
    expect(w.disk.files.get(logPath('a'))?.equals(bytesOf(30))).toBe(true);
    await w.nothingIsLost();
  });

  test.each(['ENOSPC', 'EDQUOT'])('on a full disk fails no writer: %s', async (code) => {
    const w = setUp();
    const a = w.segment('a');
    const b = w.segment('b');
    w.disk.fault = (call) =>
      call.startsWith('write') ? Object.assign(errorWithCode(code), { message: 'it is full' }) : undefined;
    w.commit(b, 1);
    w.commit(a, 5);
    await settle();
    expect([w.full, a.failure]).toEqual([['it is full'], undefined]);
    w.disk.fault = () => undefined;
    await settle();
    expect(w.written('a')).toBe(0);
    // simulates noticing that there is space again
    w.writeBack.writeAll();
    await settle();
    expect([w.written('a'), w.written('b')]).toEqual([5, 1]);
    await w.nothingIsLost();
  });

  test('of some segments does not block the others', async () => {
    const w = setUp();
    const segments = ['a', 'b', 'c', 'd', 'e', 'f'].map((id) => w.segment(id));
    w.disk.fault = (call) =>
      [`write ${logPath('a')}`, `write ${logPath('b')}`].includes(call) ? errorWithCode('EIO') : undefined;
    for (const one of segments.slice(0, 5)) w.commit(one, 4);
    const last = segments[5] as OpenSegment;
    w.commit(last, 1);
    await settle();
    expect([w.written('a'), w.written('b'), w.writeBack.heldBytes]).toEqual([0, 0, 21 * BATCH_BYTES]);
    // the next commit triggers writes of the others
    w.commit(last, 1);
    await settle();
    expect([w.written('c'), w.written('d'), w.writeBack.heldBytes]).toEqual([4, 4, 14 * BATCH_BYTES]);
    // the failed segments are not forgotten
    w.disk.fault = () => undefined;
    w.writeBack.writeAll();
    await settle();
    expect([w.written('a'), w.written('b'), w.writeBack.heldBytes]).toEqual([4, 4, 0]);
    await w.nothingIsLost();
  });

  test('is followed by more writes after one succeeds, while the total exceeds the limit', async () => {
    const w = setUp();
    const segments = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((id) => w.segment(id));
    w.disk.fault = (call) => (call.startsWith('write') ? errorWithCode('ENOSPC') : undefined);
    for (const one of segments) w.commit(one, 4);
    await settle();
    expect(w.writeBack.heldBytes).toBe(28 * BATCH_BYTES);
    w.disk.fault = () => undefined;
    await w.writeBack.drain(segments[6] as OpenSegment);
    await settle();
    expect(w.writeBack.heldBytes).toBe(16 * BATCH_BYTES);
    await w.nothingIsLost();
  });

  test('in the middle keeps the unwritten rest in memory', async () => {
    const w = setUp({ segmentBytes: 1 << 30, totalBytes: 1 << 30 });
    const a = w.segment('a');
    const count = Math.ceil((3 * MIB) / BATCH_BYTES);
    w.commit(a, count);
    let writes = 0;
    w.disk.fault = (call) => (call.startsWith('write') && ++writes === 2 ? errorWithCode('EIO') : undefined);
    await expect(w.writeBack.drain(a)).rejects.toMatchObject({ code: 'EIO' });
    expect(a.log.tail.start).toBe(Math.floor(MIB / BATCH_BYTES) * BATCH_BYTES);
    // the file is closed after a failure, so what was written is synced first
    expect(a.unsynced).toBe(0);
    await w.nothingIsLost();
    await w.writeBack.drain(a);
    expect(w.disk.files.get(logPath('a'))?.equals(bytesOf(count))).toBe(true);
    await w.nothingIsLost();
  });

  test('during sync marks the file for rewriting', async () => {
    const w = setUp({ segmentBytes: 1 << 30, totalBytes: 1 << 30 });
    const a = w.segment('a');
    w.commit(a, Math.ceil((6 * MIB) / BATCH_BYTES));
    w.disk.fault = (call) => (call.startsWith('sync') ? errorWithCode('EIO') : undefined);
    await expect(w.writeBack.drain(a)).rejects.toMatchObject({ code: 'EIO' });
    expect(a).toMatchObject({ mustRewrite: true, unsynced: 0, failure: { code: 'IO_ERROR' } });
  });
});

test('a failed sync fails the writer, whichever caller requested it', async () => {
  const w = setUp();
  const a = w.segment('a');
  a.unsynced = 5;
  // only `datasync` is used
  const file = { datasync: () => Promise.reject(errorWithCode('EIO')) } as unknown as FileHandle;
  await expect(syncLog(a, file)).rejects.toMatchObject({ code: 'EIO' });
  expect(a).toMatchObject({ mustRewrite: true, unsynced: 0, failure: { code: 'IO_ERROR', cause: { code: 'EIO' } } });
});

describe('draining', () => {
  test('ends when everything committed before it began is in the file', async () => {
    const w = setUp();
    const a = w.segment('a');
    const { free } = blockCalls(w.disk, 'write');
    w.commit(a, 5);
    await settle();
    w.commit(a, 3);
    let drained = false;
    const draining = w.writeBack.drain(a).then(() => {
      drained = true;
    });
    w.commit(a, 1);
    await settle();
    expect(drained).toBe(false);
    await free();
    await draining;
    expect(w.written('a')).toBeGreaterThanOrEqual(8);
    await w.nothingIsLost();
  });

  test('does nothing if all data is in the file', async () => {
    const w = setUp();
    const a = w.segment('a');
    await w.writeBack.drain(a);
    w.commit(a, 1);
    await w.writeBack.drain(a);
    const { length } = w.disk.calls;
    await w.writeBack.drain(a);
    expect(w.disk.calls).toHaveLength(length);
  });

  test('ends when the segment is deleted, and nothing more is written', async () => {
    const w = setUp({ segmentBytes: 1 << 30, totalBytes: 1 << 30 });
    const a = w.segment('a');
    w.commit(a, Math.ceil((3 * MIB) / BATCH_BYTES));
    const { waiting, free } = blockCalls(w.disk, 'write');
    const draining = w.writeBack.drain(a);
    await settle();
    expect(waiting).toHaveLength(1);
    a.deleted = true;
    w.writeBack.drop(a);
    expect(w.writeBack.heldBytes).toBe(0);
    await free();
    await draining;
    expect(w.writes()).toHaveLength(1);
    expect([w.writeBack.heldBytes, a.unwritten]).toEqual([0, false]);
    await w.writeBack.drain(a);
    expect(w.writes()).toHaveLength(1);
  });

  test('first writes the data found in the log at startup, and releases the log file', async () => {
    const w = setUp({ segmentBytes: 1 << 30, totalBytes: 1 << 30 });
    const a = w.segment('a');
    const old = bytesOf(60);
    const file = { holders: 0, hold: () => file.holders++, release: () => file.holders--, read: async () => 0 };
    Object.assign(file, {
      read: async (into: Buffer, at: number, length: number, position: number) =>
        old.copy(into, at, position - 500, position - 500 + length),
    });
    a.log.adopt(old, file as unknown as LogFile, 500);
    expect(file.holders).toBe(1);
    w.commit(a, 3);
    await w.writeBack.drain(a);
    expect(w.disk.files.get(logPath('a'))?.equals(bytesOf(63))).toBe(true);
    expect([file.holders, a.log.tail.isInLog, w.writeBack.heldBytes]).toEqual([0, false, 0]);
    await w.nothingIsLost();
  });

  test('leaves data in the log if it cannot be written', async () => {
    const w = setUp();
    const a = w.segment('a');
    const old = bytesOf(3);
    const file = {
      hold: () => {},
      release: () => {},
      read: async (into: Buffer, at: number, length: number, position: number) =>
        old.copy(into, at, position, position + length),
    };
    a.log.adopt(old, file as unknown as LogFile, 0);
    w.disk.fault = (call) => (call.startsWith('write') ? errorWithCode('EIO') : undefined);
    await expect(w.writeBack.drain(a)).rejects.toMatchObject({ code: 'EIO' });
    expect([a.log.tail.start, a.log.tail.isInLog]).toEqual([0, true]);
    await w.nothingIsLost();
  });
});

describe('a deleted segment', () => {
  test('is skipped by a queued write, and gets no file', async () => {
    const w = setUp();
    const [a, b, c] = ['a', 'b', 'c'].map((id) => w.segment(id)) as [OpenSegment, OpenSegment, OpenSegment];
    const { free } = blockCalls(w.disk, 'write');
    for (const one of [a, b, c]) w.commit(one, 5);
    await settle();
    c.deleted = true;
    w.writeBack.drop(c);
    await free();
    expect([...w.disk.files.keys()]).toEqual([logPath('a'), logPath('b')]);
    w.writeBack.writeAll();
    await settle();
    expect([...w.disk.files.keys()]).toEqual([logPath('a'), logPath('b')]);
    expect(w.writeBack.heldBytes).toBe(0);
  });

  test('releases the log', async () => {
    const w = setUp();
    const a = w.segment('a');
    const file = { holders: 0, hold: () => file.holders++, release: () => file.holders-- };
    a.log.adopt(bytesOf(3), file as unknown as LogFile, 0);
    a.deleted = true;
    w.writeBack.drop(a);
    expect([file.holders, a.log.tail.isInLog]).toEqual([0, false]);
  });

  test('no longer counts toward memory usage, even after more commits', async () => {
    const w = setUp();
    const a = w.segment('a');
    w.commit(a, 3);
    a.deleted = true;
    w.writeBack.drop(a);
    w.commit(a, 1);
    expect(w.writeBack.heldBytes).toBe(0);
  });
});

describe('stopping', () => {
  test('waits for writes in progress, and starts no more', async () => {
    const w = setUp();
    const [a, b, c] = ['a', 'b', 'c'].map((id) => w.segment(id)) as [OpenSegment, OpenSegment, OpenSegment];
    const { free } = blockCalls(w.disk, 'write');
    for (const one of [a, b, c]) w.commit(one, 5);
    await settle();
    let stopped = false;
    const stopping = w.writeBack.stop().then(() => {
      stopped = true;
    });
    await settle();
    expect(stopped).toBe(false);
    await free();
    await stopping;
    await settle();
    expect(w.writes()).toEqual([`write ${logPath('a')}`, `write ${logPath('b')}`]);
    w.commit(c, 20);
    w.writeBack.writeAll();
    await settle();
    expect(w.written('c')).toBe(0);
    await w.nothingIsLost();
    // the final checkpoint can still drain a segment explicitly
    await w.writeBack.drain(c);
    expect(w.written('c')).toBe(25);
  });

  test('succeeds even if a write fails', async () => {
    const w = setUp();
    const a = w.segment('a');
    const { free } = blockCalls(w.disk, 'write');
    w.disk.fault = (call) => (call.startsWith('write') ? errorWithCode('EIO') : undefined);
    w.commit(a, 5);
    await settle();
    const stopping = w.writeBack.stop();
    await free();
    await stopping;
    await w.nothingIsLost();
  });
});

describe('written data', () => {
  const recent = ({ log }, from) => log.readRecent(from, 1 << 30, Buffer.allocUnsafe)?.bytes;
  /** A reader has read the first batch, and `unread` more are written. */
  async function followed(w, id, unread) {
    const one = w.segment(id);
    w.commit(one, 1);
    recent(one, 0);
    w.commit(one, unread);
    await w.writeBack.drain(one);
    return one;
  }

  test('stays in memory until its readers have passed it', async () => {
    const w = setUp();
    const a = await followed(w, 'a', 3);
    expect([w.written('a'), w.writeBack.heldBytes, w.buffer.keptBytes]).toEqual([4, 0, 3 * BATCH_BYTES]);
    w.commit(a, 1);
    expect(recent(a, 0)).toBeUndefined();
    expect(recent(a, 1).equals(bytesOf(5).subarray(BATCH_BYTES))).toBe(true);
    for (let reads = 0; reads < 4; reads++) {
      w.commit(a, 1);
      recent(a, a.log.end - 1);
    }
    await w.writeBack.drain(a);
    expect([recent(a, 1), w.buffer.keptBytes]).toEqual([undefined, 3 * BATCH_BYTES]);
    await w.nothingIsLost();
  });

  test('is not kept without a reader, or for one that has gone', async () => {
    const w = setUp();
    const unread = w.segment('unread');
    w.commit(unread, 2);
    await w.writeBack.drain(unread);
    expect(w.buffer.keptBytes).toBe(0);
    const left = await followed(w, 'left', 2);
    for (let round = 0; round < 10; round++) {
      w.commit(left, 2);
      await w.writeBack.drain(left);
    }
    expect(w.buffer.keptBytes).toBe(0);
  });

  test('takes about half of the limit, oldest out first, and gives way to unwritten data', async () => {
    const w = setUp();
    const all = [];
    for (const id of 'abcdef') all.push(await followed(w, id, 3));
    expect(all.map(({ log }) => log.tail.holds(BATCH_BYTES))).toEqual([false, false, true, true, true, true]);
    const { free } = blockCalls(w.disk, 'write');
    const busy = w.segment('busy');
    while (!w.writeBack.full) {
      w.commit(busy, 1);
      expect(w.buffer.residentBytes).toBeLessThanOrEqual(41 * BATCH_BYTES);
    }
    expect(w.buffer.keptBytes).toBe(0);
    await free();
    await w.nothingIsLost();
  });

  test('is freed with its segment, and not returned across a direct write', async () => {
    const w = setUp();
    const [a, b] = [await followed(w, 'a', 3), await followed(w, 'b', 2)];
    w.writeBack.drop(a);
    expect(w.buffer.keptBytes).toBe(2 * BATCH_BYTES);
    b.log.commitInFile([batchAt(3)], 4);
    w.commit(b, 1);
    expect(recent(b, 1)).toBeUndefined();
  });
});
