import { describe, expect, test } from 'vitest';
import { FilePreparer, isUnfinished } from '../src/wal/file-preparer.ts';
import { encodePrepared } from '../src/wal/frames.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';

const PIECE_BYTES = 1024 * 1024;
const PATH = '/w/000004.wal';
const TEMPORARY_PATH = `${PATH}.new`;

function world(fileBytes: number, reserveBytes = 0) {
  const disk = new MemoryDisk();
  const preparer = new FilePreparer({ fs: disk.fs, dir: '/w', fileBytes, reserveBytes });
  const steps = (): string[] => disk.calls.map((call) => call.replace(TEMPORARY_PATH, 'new').replace(PATH, 'it'));
  return { disk, preparer, steps };
}

describe('a prepared log file', () => {
  test('is zeroed, then marked as prepared, and renamed only once fully synced', async () => {
    const { disk, preparer, steps } = world(PIECE_BYTES + 5000);
    disk.files.set(TEMPORARY_PATH, Buffer.alloc(10, 0xee));
    expect(await preparer.prepare(PATH)).toBe(true);
    expect(steps()).toEqual([
      'create new',
      ...['write new', 'sync new'],
      ...['write new', 'sync new'],
      ...['write new', 'sync new'],
      'rename it',
      'syncDirectory /w',
    ]);
    const marked = Buffer.alloc(PIECE_BYTES + 5000);
    marked.set(encodePrepared(), 0);
    expect([...disk.files.keys()]).toEqual([PATH]);
    expect(disk.files.get(PATH)?.equals(marked)).toBe(true);
    expect([disk.openHandles, preparer.busy, preparer.fileBytes]).toEqual([0, false, PIECE_BYTES + 5000]);
  });

  test.each([
    ['smaller than one piece', 8192, 1],
    ['exactly one piece', PIECE_BYTES, 1],
    ['several pieces and a remainder', 3 * PIECE_BYTES + 1, 4],
  ])('is synced piece by piece: %s', async (_, fileBytes, pieces) => {
    const { disk, preparer, steps } = world(fileBytes);
    expect(await preparer.prepare(PATH)).toBe(true);
    expect(disk.files.get(PATH)?.length).toBe(fileBytes);
    // plus one write for the marker
    const written = Array.from({ length: pieces + 1 }, () => ['write new', 'sync new']).flat();
    expect(steps().slice(1, -2)).toEqual(written);
  });

  test('is created only if the free space is at least twice its size plus the reserve', async () => {
    const { disk, preparer } = world(8192, 1000);
    disk.free = 2 * 8192 + 999;
    expect(await preparer.prepare(PATH)).toBe(false);
    expect(disk.calls).toEqual([]);
    disk.free = 2 * 8192 + 1000;
    expect(await preparer.prepare(PATH)).toBe(true);
  });

  test('is not created if the free space is unknown', async () => {
    const { disk } = world(8192);
    const fs = { ...disk.fs, freeBytes: () => Promise.reject(errorWithCode('EIO')) };
    expect(await new FilePreparer({ fs, dir: '/w', fileBytes: 8192, reserveBytes: 0 }).prepare(PATH)).toBe(false);
    expect(disk.calls).toEqual([]);
  });

  test.each(['create', 'write', 'sync new', 'rename', 'syncDirectory'])(
    'leaves nothing behind when it fails: %s',
    async (step) => {
      const { disk, preparer } = world(8192);
      disk.fault = (call) =>
        call.replace(TEMPORARY_PATH, 'new').startsWith(step) ? errorWithCode('ENOSPC') : undefined;
      expect(await preparer.prepare(PATH)).toBe(false);
      expect([...disk.files.keys()]).toEqual([]);
      expect([disk.openHandles, preparer.busy]).toEqual([0, false]);
      // the next attempt works
      disk.fault = () => undefined;
      expect(await preparer.prepare(PATH)).toBe(true);
    },
  );

  test('is abandoned on stop, leaving the disk unchanged', async () => {
    const { disk, preparer } = world(4 * PIECE_BYTES);
    let stopped: Promise<void> | undefined;
    disk.hold = (call) => {
      if (call.startsWith('write')) stopped ??= preparer.stop();
      return undefined;
    };
    const prepared = preparer.prepare(PATH);
    expect(preparer.busy).toBe(true);
    expect(() => preparer.prepare('/w/000005.wal')).toThrow('already');
    expect(await prepared).toBe(false);
    await stopped;
    expect(disk.calls).toEqual([
      `create ${TEMPORARY_PATH}`,
      `write ${TEMPORARY_PATH}`,
      `sync ${TEMPORARY_PATH}`,
      `unlink ${TEMPORARY_PATH}`,
    ]);
    expect([disk.files.size, disk.openHandles]).toEqual([0, 0]);
    disk.calls.length = 0;
    expect(await preparer.prepare(PATH)).toBe(false);
    expect(disk.calls).toEqual([]);
  });

  test('is awaited by stop', async () => {
    const { disk, preparer } = world(8192);
    let resume = (): void => {};
    disk.hold = (call) => (call.startsWith('write') ? new Promise<void>((resolve) => (resume = resolve)) : undefined);
    const prepared = preparer.prepare(PATH);
    await new Promise((resolve) => setImmediate(resolve));
    let stopped = false;
    const stopping = preparer.stop().then(() => {
      stopped = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(stopped).toBe(false);
    disk.hold = () => undefined;
    resume();
    await stopping;
    expect(preparer.busy).toBe(false);
    await prepared;
  });

  test('is recognised as unfinished by its temporary name', () => {
    expect(isUnfinished('000004.wal.new')).toBe(true);
    for (const name of ['000004.wal', 'new', '000004.new', '000004.wal.new.old'])
      expect(isUnfinished(name)).toBe(false);
  });
});
