import type { FileHandle, FileSystem } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { type LogFile, LogReads } from '../src/wal/log-reads.ts';
import { LogWindow } from '../src/wal/log-window.ts';
import { ReadyQueue } from '../src/wal/ready-queue.ts';
import { newRing } from './buffers.ts';
import { errorWithCode } from './scripted-disk.ts';

const MIB = 1024 * 1024;
const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** In-memory log files whose reads the test can block. */
function createInMemoryLogReads(files: Record<string, Buffer>) {
  const opened: string[] = [];
  const closed: string[] = [];
  const noHold = undefined as Promise<void> | undefined;
  const places: number[] = [];
  const disk = { opened, closed, places, fault: undefined as unknown, hold: noHold, holdClose: noHold };
  const handle = (path: string): Partial<FileHandle> => ({
    size: async () => files[path]?.length ?? 0,
    read: async (into, intoOffset, length, position) => {
      if (length < 0) throw new RangeError(`${length} bytes`);
      places.push(position);
      await disk.hold;
      return files[path]?.copy(into, intoOffset, position, position + length) ?? 0;
    },
    close: async () => {
      if (disk.holdClose !== undefined) await disk.holdClose;
      closed.push(path);
      if (disk.fault !== undefined) throw disk.fault;
    },
  });
  const fs: Partial<FileSystem> = {
    open: async (path) => {
      if (disk.fault !== undefined) throw disk.fault;
      if (files[path] === undefined) throw errorWithCode('ENOENT');
      opened.push(path);
      return handle(path) as FileHandle; // only these methods are used
    },
  };
  return { disk, reads: new LogReads(fs as FileSystem) }; // as above
}

const openFile = async (reads: LogReads, path = 'a'): Promise<LogFile> => {
  const file = await reads.file(path);
  if (file === undefined) throw new Error(`no ${path}`);
  return file;
};

/** Starts closing, and asserts that nothing is closed yet. */
async function waitsToClose(
  reads: LogReads,
  disk: { readonly closed: readonly string[] },
): Promise<{ readonly closing: Promise<void> }> {
  let done = false;
  const closing = reads.close().then(() => {
    done = true;
  });
  await nextTick();
  expect([disk.closed, done]).toEqual([[], false]);
  return { closing };
}

describe('log files opened for reading', () => {
  test('share one handle, which is closed on the last release', async () => {
    const { reads, disk } = createInMemoryLogReads({ a: Buffer.from('abc') });
    const [first, second] = await Promise.all([openFile(reads), openFile(reads)]);
    const third = await openFile(reads);
    expect([second, third]).toEqual([first, first]);
    expect(reads.open).toBe(1);
    // one of the two concurrent opens was redundant
    expect(disk.closed).toEqual(['a']);
    first.release();
    second.release();
    expect([reads.open, disk.closed.length]).toEqual([1, 1]);
    third.release();
    expect([reads.open, disk.closed.length]).toEqual([0, 2]);
    await openFile(reads);
    expect(disk.opened.length).toBe(3);
  });

  test('may be missing; any other failure is passed on', async () => {
    const { reads, disk } = createInMemoryLogReads({});
    expect(await reads.file('a')).toBeUndefined();
    disk.fault = errorWithCode('EIO');
    await expect(reads.file('a')).rejects.toMatchObject({ code: 'EIO' });
    expect(reads.open).toBe(0);
  });

  test('are not closed during a read, and not read after close', async () => {
    const { reads, disk } = createInMemoryLogReads({ a: Buffer.from('abcdef') });
    const file = await openFile(reads);
    let release = (): void => {};
    disk.hold = new Promise((resolve) => {
      release = resolve;
    });
    const into = Buffer.alloc(4);
    const read = file.read(into, 1, 3, 2);
    const { closing } = await waitsToClose(reads, disk);
    release();
    expect(await read).toBe(3);
    expect(into.toString('latin1', 1)).toBe('cde');
    await closing;
    expect(disk.closed).toEqual(['a']);
    await expect(file.read(into, 0, 1, 0)).rejects.toMatchObject({ code: 'CLOSED' });
    file.release();
    await file.end();
    expect(disk.closed).toEqual(['a']);
  });

  test('are all closed when close resolves, including those released earlier', async () => {
    const { reads, disk } = createInMemoryLogReads({ a: Buffer.from('abc') });
    let release = (): void => {};
    disk.holdClose = new Promise((resolve) => {
      release = resolve;
    });
    (await openFile(reads)).release();
    const { closing } = await waitsToClose(reads, disk);
    release();
    await closing;
    expect(disk.closed).toEqual(['a']);
  });

  test('are released even if closing them fails', async () => {
    const { reads, disk } = createInMemoryLogReads({ a: Buffer.from('abc') });
    await openFile(reads);
    disk.fault = errorWithCode('EIO');
    await reads.close();
    expect(reads.open).toBe(0);
  });
});

describe('a window on a log file', () => {
  // every position has unique contents
  const bytes = Buffer.from(Uint32Array.from({ length: 1.25 * MIB }, (_, at) => at).buffer);
  const showsRange = (window: LogWindow, from: number, to: number): boolean =>
    window.base <= from && window.bytes.subarray(from - window.base, to - window.base).equals(bytes.subarray(from, to));

  test('shows the requested range, whatever its previous position', async () => {
    const { reads } = createInMemoryLogReads({ a: bytes });
    const window = new LogWindow();
    await window.use(await openFile(reads));
    expect(window.size).toBe(bytes.length);
    for (const [from, to] of [
      [0, 10],
      [2_000_000, 2_100_000],
      [2_050_000, 2_200_000],
      [100, 200],
      [1_000_000, 4_500_000],
      [bytes.length - 5, bytes.length],
    ] as const) {
      await window.load(from, to);
      expect(showsRange(window, from, to), `${from} to ${to}`).toBe(true);
      expect(window.load(from, to)).toBeUndefined();
    }
  });

  test('ends at the end of the file, or where it was truncated', async () => {
    const { reads } = createInMemoryLogReads({ a: bytes.subarray(0, 100) });
    const window = new LogWindow();
    expect(window.load(0, 0)).toBeUndefined();
    const file = await openFile(reads);
    await window.use(file);
    await window.load(90, 200);
    expect(window.bytes.equals(bytes.subarray(90, 100))).toBe(true);
    expect(window.load(100, 200)).toBeUndefined();
    expect(window.load(300, 400)).toBeUndefined();
    const cut = createInMemoryLogReads({ a: bytes.subarray(0, 100) });
    const short = await openFile(cut.reads);
    short.size = async () => 150; // the file was truncated after its size was read
    await window.use(short);
    await window.load(80, 140);
    expect(window.bytes.equals(bytes.subarray(80, 100))).toBe(true);
    expect(window.load(90, 140)).toBeUndefined();
    // the data before the truncation is still readable
    await window.load(0, 140);
    expect(window.bytes.equals(bytes.subarray(0, 100))).toBe(true);
  });

  test('is empty past the end of the file, and reads nothing there', async () => {
    const { reads } = createInMemoryLogReads({ a: bytes });
    const window = new LogWindow();
    await window.use(await openFile(reads));
    await window.load(0, 10);
    for (const from of [bytes.length + 100, bytes.length]) {
      await window.load(from, from + 64);
      expect([window.base, window.bytes.length]).toEqual([from, 0]);
      await window.load(0, 10);
      expect(showsRange(window, 0, 10)).toBe(true);
    }
  });

  test('reuses loaded data when it advances, and detects a truncation there', async () => {
    const cut = 2 * MIB + 50;
    const { reads, disk } = createInMemoryLogReads({ a: bytes.subarray(0, cut) });
    const file = await openFile(reads);
    file.size = async () => bytes.length; // as above
    const window = new LogWindow();
    await window.use(file);
    await window.load(0, 10);
    await window.load(2 * MIB - 100, 2 * MIB + 1000);
    expect(disk.places).toEqual([0, 2 * MIB]);
    expect(window.base + window.bytes.length).toBe(cut);
    expect(showsRange(window, 2 * MIB - 100, cut)).toBe(true);
    await window.load(0, 10);
    await window.load(2 * MIB - 100, 2 * MIB + 1000);
    expect(showsRange(window, 2 * MIB - 100, cut)).toBe(true);
  });
});

describe('writers waiting for space in the ring', () => {
  test('are woken in order, as many as fit', async () => {
    const ring = newRing(1000);
    const queue = new ReadyQueue(ring);
    queue.wake();
    ring.skip(1000);
    const woken: number[] = [];
    const waits = [600, 300, 200, 10].map((bytes) => queue.wait(bytes).then(() => woken.push(bytes)));
    queue.wake();
    ring.consumed(500);
    queue.wake();
    await nextTick();
    expect(woken).toEqual([]);
    ring.consumed(100);
    queue.wake();
    await nextTick();
    expect(woken).toEqual([600, 300]);
    expect(queue.empty).toBe(false);
    ring.consumed(0);
    queue.wake();
    await Promise.all(waits);
    expect(woken).toEqual([600, 300, 200, 10]);
    expect(queue.empty).toBe(true);
  });

  test('grow the ring only if a single write is larger than the ring', async () => {
    const ring = newRing(1000, 2000);
    const queue = new ReadyQueue(ring);
    const woken: number[] = [];
    const waits = [600, 700, 1500].map((bytes) => queue.wait(bytes).then(() => woken.push(bytes)));
    for (const [free, done] of [
      [1000, [600]],
      [1000, [600, 700]],
      [2000, [600, 700, 1500]],
    ] as const) {
      queue.wake();
      await nextTick();
      expect([ring.free, woken]).toEqual([free, done]);
    }
    await Promise.all(waits);
  });
});
