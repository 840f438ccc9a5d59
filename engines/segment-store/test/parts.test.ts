import { type FileHandle, type FileSystem, isStorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { DiskSpace } from '../src/disk-space.ts';
import { FileCache } from '../src/file-cache.ts';
import { readInstance } from '../src/instance-file.ts';
import { OpenSegment } from '../src/segment/open-segment.ts';
import type { SegmentLog } from '../src/segment/segment-log.ts';
import { Tail } from '../src/segment/tail.ts';
import { SegmentTable } from '../src/segment-table.ts';
import { FilePreparer } from '../src/wal/file-preparer.ts';
import { LogReads } from '../src/wal/log-reads.ts';
import { WalFiles } from '../src/wal/wal-files.ts';
import { appendTo, takePiece } from './buffers.ts';
import { errorWithCode } from './scripted-disk.ts';

const MIB = 1024 * 1024;
const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('disk space', () => {
  const setUp = async (free: number, reserveBytes = 0) => {
    const clock = new VirtualClock();
    const disk = { free, owed: 0, asked: 0, fails: false };
    const told: string[] = [];
    const fs = {
      freeBytes: async () => {
        disk.asked++;
        if (disk.fails) throw errorWithCode('EIO');
        return disk.free;
      },
    } as unknown as FileSystem; // only `freeBytes` is used
    const space = new DiskSpace({
      fs,
      dir: 'dir',
      clock,
      reserveBytes,
      owedBytes: () => disk.owed,
      onFull: (detail) => told.push(detail),
      onRoom: () => told.push('room'),
    });
    await space.check();
    return { clock, disk, space, told };
  };

  test('is granted until the estimate is used up, and then measured again', async () => {
    const { space, told, disk } = await setUp(4 * MIB);
    expect(space.admit(MIB)).toBe(true);
    expect(space.admit(MIB)).toBe(false);
    expect([space.full, told.length]).toEqual([true, 1]);
    expect(space.admit(0)).toBe(false);
    await nextTick();
    expect(disk.asked).toBe(2);
    expect([space.full, told.at(-1)]).toEqual([false, 'room']);
    expect(space.admit(MIB)).toBe(true);
  });

  test('stays full until the refused append fits', async () => {
    const { space, disk } = await setUp(10 * MIB, 8 * MIB);
    expect(space.admit(MIB)).toBe(false);
    await space.check();
    expect(space.full).toBe(true);
    disk.free += MIB;
    await space.check();
    expect(space.admit(MIB)).toBe(true);
  });

  test('that is missing is reported including the reserve, and freeing that amount is enough', async () => {
    const { space, told, disk, clock } = await setUp(16 * MIB, 64 * MIB);
    expect(told).toEqual([expect.stringContaining('Free at least 49 MiB')]);
    disk.free += 49 * MIB;
    await clock.advance(500);
    await nextTick();
    expect(space.full).toBe(false);
  });

  test('that runs out is reported once, and polled until there is enough', async () => {
    const { space, told, disk, clock } = await setUp(2 * MIB, 2 * MIB);
    expect([space.full, told.length]).toEqual([true, 1]);
    expect(told[0]).toContain('Free at least 1 MiB: appends resume without a restart once 3 MiB are free');
    expect(clock.pending).toBe(1);
    disk.free = 3 * MIB - 1;
    await clock.advance(500);
    expect([space.full, told.length, clock.pending]).toEqual([true, 1, 1]);
    disk.free = 3 * MIB;
    await clock.advance(500);
    expect([space.full, told.at(-1), clock.pending]).toEqual([false, 'room', 0]);
  });

  test('includes half of the reserve for privileged writes, until a write fails with ENOSPC', async () => {
    const { space, disk } = await setUp(8 * MIB, 8 * MIB);
    expect([space.admit(0), space.admit(MIB, true), space.admit(MIB, true)]).toEqual([false, true, false]);
    await nextTick();
    expect([space.full, space.admit(MIB, true)]).toEqual([true, true]);
    space.reportFull('it said ENOSPC');
    expect(space.admit(0, true)).toBe(false);
    disk.owed = 4 * MIB;
    await space.check();
    expect(space.admit(0, true)).toBe(false);
  });

  test('is inferred from write errors when the file system cannot report it', async () => {
    const { space, disk, told, clock } = await setUp(4 * MIB);
    disk.fails = true;
    await space.check();
    expect(space.admit(1024 * MIB)).toBe(true);
    space.reportFull('it said ENOSPC');
    space.reportFull('again');
    expect([space.full, told, space.admit(0)]).toEqual([
      true,
      [expect.stringMatching(/^it said ENOSPC\. Free/)],
      false,
    ]);
    await clock.advance(500);
    expect(space.full).toBe(false);
  });

  test('is measured more often when it is low, and never concurrently', async () => {
    const { space, disk, clock } = await setUp(4 * MIB);
    space.tick();
    expect(disk.asked).toBe(1);
    await clock.advance(20);
    space.tick();
    space.tick();
    await nextTick();
    expect(disk.asked).toBe(2);
    disk.free = 2 ** 40;
    await space.check();
    await clock.advance(999);
    space.tick();
    await nextTick();
    expect(disk.asked).toBe(3);
    await clock.advance(1);
    space.tick();
    await nextTick();
    expect(disk.asked).toBe(4);
  });

  test('is no longer monitored after close', async () => {
    const { space, told, clock } = await setUp(MIB, 2 * MIB);
    expect(clock.pending).toBe(1);
    const retry = clock.advance(500);
    space.close();
    await retry;
    expect(clock.pending).toBe(0);
    const other = await setUp(4 * MIB);
    other.space.close();
    other.space.reportFull('late');
    expect([other.space.full, other.told, told.length]).toEqual([false, [], 1]);
  });
});

describe('cached segment files', () => {
  const setUp = (limit: number) => {
    const calls: string[] = [];
    const disk = { missing: new Set<string>(), fails: undefined as unknown, calls };
    const fs = {
      open: async (path: string, flags: string) => {
        calls.push(`open ${flags} ${path}`);
        if (disk.fails !== undefined) throw disk.fails;
        if (disk.missing.has(path) && flags === 'r+') throw errorWithCode('ENOENT');
        disk.missing.delete(path);
        const close = async (): Promise<void> => {
          calls.push(`close ${path}`);
          if (path === 'stuck') throw errorWithCode('EIO');
        };
        return { close } as unknown as FileHandle; // only `close` is used
      },
    } as unknown as FileSystem; // a partial stub, as above
    return { cache: new FileCache(fs, () => limit), disk, calls };
  };
  const noop = async (): Promise<void> => {};

  test('are opened once, and evicted in LRU order', async () => {
    const { cache, calls } = setUp(2);
    for (const path of ['a', 'b', 'a', 'c', 'a']) await cache.with(path, false, noop);
    await nextTick();
    expect(calls).toEqual(['open r+ a', 'open r+ b', 'open r+ c', 'close b']);
    expect(cache.open).toBe(2);
  });

  test('stay open while in use', async () => {
    const { cache, calls } = setUp(1);
    let go = (): void => {};
    const gate = new Promise<void>((resolve) => {
      go = resolve;
    });
    const uses = ['a', 'b'].map((path) => cache.with(path, false, () => gate));
    await cache.with('c', false, noop);
    await nextTick();
    expect(calls.filter((call) => call.startsWith('close'))).toEqual(['close c']);
    cache.forget('a');
    cache.forget('a');
    cache.forget('nobody');
    await nextTick();
    expect(calls).not.toContain('close a');
    // the same name now opens a new file
    await cache.with('a', false, noop);
    expect(calls.filter((call) => call === 'open r+ a').length).toBe(2);
    go();
    await Promise.all(uses);
    await cache.close();
    expect(calls.filter((call) => call === 'close a').length).toBe(2);
    expect(cache.open).toBe(0);
  });

  test('stay open until their last user is done, and a replaced handle is not reused', async () => {
    const { cache, calls } = setUp(4);
    const releases: (() => void)[] = [];
    const used = [0, 1].map(() => cache.with('a', false, () => new Promise<void>((resolve) => releases.push(resolve))));
    await nextTick();
    cache.forget('a');
    releases[0]?.();
    await used[0];
    await nextTick();
    expect(calls).toEqual(['open r+ a']);
    // a failure on the old handle does not close the new one either
    await cache.with('a', false, noop);
    const failed = used[1]?.then(() => Promise.reject(new Error('no')));
    releases[1]?.();
    await expect(failed).rejects.toThrow('no');
    await nextTick();
    expect(calls).toEqual(['open r+ a', 'open r+ a', 'close a']);
    await cache.with('a', false, noop);
    expect(calls).toHaveLength(3);
  });

  test('are all closed when close resolves', async () => {
    let finishClose = (): void => {};
    const close = () => new Promise<void>((resolve) => (finishClose = resolve));
    const fs = { open: async () => ({ close }) } as unknown as FileSystem; // only `open` and `close` are used
    const cache = new FileCache(fs, () => 4);
    await cache.with('a', false, noop);
    let done = false;
    const closing = cache.close().then(() => {
      done = true;
    });
    await nextTick();
    expect(done).toBe(false);
    finishClose();
    await closing;
  });

  test('are reopened after any failure', async () => {
    const { cache, calls } = setUp(4);
    await expect(cache.with('a', false, () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    await cache.with('a', false, noop);
    expect(calls).toEqual(['open r+ a', 'close a', 'open r+ a']);
    const forgotten = cache.with('b', false, async () => {
      cache.forget('b');
      throw new Error('no');
    });
    await expect(forgotten).rejects.toThrow('no');
    expect(calls.filter((call) => call === 'close b').length).toBe(1);
    await cache.with('stuck', false, noop);
    await cache.close();
    expect(cache.open).toBe(0);
  });

  test('are created when missing, but only on request', async () => {
    const { cache, disk, calls } = setUp(4);
    disk.missing.add('a');
    await expect(cache.with('a', false, noop)).rejects.toMatchObject({ code: 'ENOENT' });
    await cache.with('a', true, noop);
    expect(calls.at(-1)).toBe('open wx+ a');
    disk.fails = errorWithCode('EACCES');
    await expect(cache.with('b', true, noop)).rejects.toMatchObject({ code: 'EACCES' });
    expect(calls.at(-1)).toBe('open r+ b');
    expect(cache.open).toBe(1);
    await cache.close();
  });
});

describe('log files', () => {
  const setUp = (limit = 3) => {
    const removed: string[] = [];
    const fs = { unlink: async (path: string) => void removed.push(path) } as unknown as FileSystem; // a partial stub
    return { files: new WalFiles(fs, 'wal', limit, [], { generation: 2, nextSequence: 5 }), removed };
  };

  test('are granted in order up to the limit, and reused once released', async () => {
    const { files, removed } = setUp(2);
    expect(files.grant()).toBeUndefined();
    expect(files.grantEmpty()).toEqual({ path: 'wal/000000.wal', sequence: 5, zeroedBytes: 0 });
    expect(files.grantEmpty()?.sequence).toBe(6);
    expect(files.grantEmpty()).toBeUndefined();
    expect(await files.prepare({} as never)).toBe(false);
    expect([files.spare, files.firstGranted]).toEqual([false, 5]);
    files.entered(5);
    files.left(5, 8192);
    files.left(77, 4096);
    files.entered(6);
    expect(files.namesFrom(5)).toEqual(['000000.wal', '000001.wal']);
    expect(files.from(6).map(({ sequence }) => sequence)).toEqual([6]);
    await files.release(6);
    expect(files.from(5).map(({ sequence }) => sequence)).toEqual([6]);
    expect(files.grant()).toEqual({ path: 'wal/000000.wal', sequence: 7, zeroedBytes: 8192 });
    expect(removed).toEqual([]);
  });

  test('that failed are kept while needed, never granted again, and limited in number', async () => {
    const { files, removed } = setUp(2);
    files.grantEmpty();
    files.grantEmpty();
    files.entered(5);
    expect(files.retire(5)).toBe(true);
    expect(files.from(5).map(({ sequence, state }) => [sequence, state])).toEqual([
      [5, 'retired'],
      [6, 'retired'],
    ]);
    // a skipped file may never have been created
    expect(files.namesFrom(0)).toEqual(['000000.wal']);
    expect(files.namesFrom(6)).toEqual([]);
    expect(files.grant()).toBeUndefined();
    expect(files.grantEmpty()?.sequence).toBe(7);
    await files.release(6);
    expect(removed).toEqual(['wal/000000.wal']);
    let left = true;
    for (let sequence = 7; left; sequence++) {
      left = files.retire(sequence);
      if (files.grantEmpty() === undefined) break;
      expect(sequence).toBeLessThan(40);
    }
    expect(left).toBe(false);
  });

  test('count as used once the worker enters a later one', () => {
    const { files } = setUp(3);
    files.grantEmpty();
    files.grantEmpty();
    files.entered(6);
    expect(files.from(0).map(({ sequence, present }) => [sequence, present])).toEqual([
      [5, false],
      [6, true],
    ]);
  });
});

describe('a tail whose first part is in the log', () => {
  const setUp = async () => {
    const bytes = Buffer.from(Array.from({ length: 300_000 }, (_, at) => (at * 31) & 0xff));
    const disk = { cut: bytes.length };
    const handle = {
      size: async () => bytes.length,
      read: async (into: Uint8Array, at: number, length: number, position: number) =>
        bytes.copy(into, at, position, Math.min(disk.cut, position + length)),
      close: async () => {},
    } as unknown as FileHandle; // a partial stub
    const reads = new LogReads({ open: async () => handle } as unknown as FileSystem); // a partial stub
    const file = await reads.file('x');
    if (file === undefined) throw new Error('expected the log file to exist');
    return { bytes, disk, reads, file };
  };

  test('is read and written back from there piece by piece, and then releases the file', async () => {
    const { bytes, reads, file } = await setUp();
    const tail = new Tail(1000);
    // Each piece is near, adjacent to, far from, or before the previous piece.
    const places: readonly (readonly [number, number])[] = [
      [100, 50],
      [200, 70],
      [270, 30],
      [250_000, 20_000],
      [10, 40],
    ];
    for (const [place, length] of places) tail.refer(file, place, length);
    file.release();
    const own = Buffer.from('and what came since');
    appendTo(tail, own);
    expect(() => tail.refer(file, 0, 1)).toThrow('memory');
    const expected = Buffer.concat(places.map(([place, length]) => bytes.subarray(place, place + length)));
    expect(tail).toMatchObject({ start: 1000, memoryStart: 1000 + expected.length, isInLog: true });
    for (const [from, to] of [
      [0, expected.length],
      [20, 60],
      [49, 51],
      [149, 160],
      [150, 20_190],
    ] as const) {
      const into = Buffer.alloc(to - from + 3);
      expect(await tail.copyFromLog(into, 3, 1000 + from, to - from)).toBe(true);
      expect(into.subarray(3).equals(expected.subarray(from, to)), `${from} to ${to}`).toBe(true);
    }
    const written: Buffer[] = [];
    while (tail.isInLog) written.push(await takePiece(tail, 15_000));
    expect(Buffer.concat(written).equals(expected)).toBe(true);
    expect([tail.isInLog, reads.open]).toEqual([false, 0]);
    expect(await takePiece(tail, 15_000)).toEqual(own);
    expect(tail.bytes).toBe(0);
    tail.dropInLog();
  });

  test('reports a read that ends after the part in the log was dropped, and fails if the log was truncated', async () => {
    const { disk, file } = await setUp();
    const tail = new Tail(0);
    tail.refer(file, 100, 50);
    const into = Buffer.alloc(50);
    disk.cut = 120;
    const failed = await tail.copyFromLog(into, 0, 0, 50).catch((error: unknown) => error);
    expect(isStorageError(failed, 'CORRUPT')).toBe(true);
    // dropped during the read: whatever the result, the data must be read elsewhere
    const late = tail.copyFromLog(into, 0, 0, 50);
    tail.dropInLog();
    expect(await late).toBe(false);
    expect(await tail.copyFromLog(into, 0, 0, 50)).toBe(false);
    expect(tail).toMatchObject({ start: 50, isInLog: false });
  });

  test('may be dropped while a piece of it is written', async () => {
    const { file, reads } = await setUp();
    const tail = new Tail(0);
    tail.refer(file, 100, 50);
    file.release();
    await tail.copyFromLog(Buffer.alloc(20), 0, 0, 20);
    tail.dropInLog();
    tail.written(20);
    expect(tail).toMatchObject({ start: 50, bytes: 0 });
    expect(reads.open).toBe(0);
  });
});

test('the table keeps a segment that replaced another of the same name', () => {
  const table = new SegmentTable();
  const facts = { id: 'a', nonce: 1, base: 0, epoch: 1 };
  // a partial stub
  const log = { end: 0, bytes: 0, index: { count: 0, lastPosition: 0, maxTimestamp: 0 } } as SegmentLog;
  const [first, second] = [1, 2].map((number) => new OpenSegment({ ...facts, log, number }));
  if (first === undefined || second === undefined) throw new Error('expected two segments');
  table.add(first);
  table.add(second);
  table.touch(first);
  table.touch(first);
  table.remove(first);
  expect([table.get('a'), table.byNumber(1), table.byNumber(2)]).toEqual([second, undefined, second]);
  expect([table.size, table.dirtyCount, table.nextNumber, first.dirty]).toEqual([1, 0, 3, false]);
  table.remove(first);
  expect(table.get('a')).toBe(second);
});

test('one file is prepared at a time', async () => {
  const fs = { freeBytes: async () => 0 } as unknown as FileSystem; // a partial stub
  const preparer = new FilePreparer({ fs, dir: 'wal', fileBytes: 8192, reserveBytes: 0 });
  const first = preparer.prepare('a');
  expect(() => preparer.prepare('b')).toThrow('already');
  expect(await first).toBe(false);
  expect(preparer.busy).toBe(false);
});

test('a directory of a later format is refused as FORMAT_TOO_NEW', async () => {
  for (const [text, code] of [
    ['RMQL 3\n', 'FORMAT_TOO_NEW'],
    ['RMQL 1\nno uuid', 'CORRUPT'],
    ['', 'CORRUPT'],
  ] as const) {
    const handle = {
      size: async () => text.length,
      read: async (into: Uint8Array) => Buffer.from(text).copy(into),
      close: async () => {},
    } as unknown as FileHandle; // a partial stub
    const fs = { open: async () => handle } as unknown as FileSystem; // a partial stub
    await expect(readInstance(fs, 'dir')).rejects.toMatchObject({ code });
  }
});
