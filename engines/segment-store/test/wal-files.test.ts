import { describe, expect, test } from 'vitest';
import type { FilePreparer } from '../src/wal/file-preparer.ts';
import { isWalFileName, type WalFile, WalFiles, walFileName } from '../src/wal/wal-files.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';

const path = (name: number): string => `/w/${walFileName(name)}`;

function existingFile(name: number, sequence: number, state: WalFile['state'], present = true): WalFile {
  return { path: path(name), sequence, generation: sequence === 0 ? 0 : 1, zeroedBytes: 8192, present, state };
}

function setUp(limit: number, existing: readonly WalFile[] = [], nextSequence = 5) {
  const disk = new MemoryDisk();
  for (const file of existing) disk.files.set(file.path, Buffer.alloc(8192));
  const files = new WalFiles(disk.fs, '/w', limit, existing, { generation: 2, nextSequence });
  const statesOf = (): string[] =>
    files.from(0).map(({ path: at, sequence, state }) => `${Number.parseInt(at.slice(3), 10)} ${sequence} ${state}`);
  return { disk, files, statesOf };
}

/** A mock preparer that succeeds or fails as specified. */
function mockPreparer(done: boolean | (() => boolean)) {
  const asked: string[] = [];
  const prepare = async (at: string): Promise<boolean> => {
    asked.push(at);
    return typeof done === 'boolean' ? done : done();
  };
  return { asked, it: { fileBytes: 16_384, prepare } as unknown as FilePreparer };
}

describe('files found at startup', () => {
  test('are kept while needed, and new files get unused names', () => {
    const { files, statesOf } = setUp(4, [
      existingFile(3, 0, 'free'),
      existingFile(7, 4, 'used'),
      existingFile(12, 3, 'used'),
    ]);
    // in sequence order
    expect(statesOf()).toEqual(['12 3 used', '7 4 used']);
    expect([3, 4, 5].map((sequence) => files.from(sequence).map((file) => file.sequence))).toEqual([[3, 4], [4], []]);
    expect(files.hasFree).toBe(true);
    // This file was written before, so its blocks are allocated.
    expect(files.grant()).toEqual({ path: path(3), sequence: 5, zeroedBytes: 8192 });
    expect([files.hasFree, files.grant()]).toEqual([false, undefined]);
    expect(files.grantEmpty()).toEqual({ path: path(13), sequence: 6, zeroedBytes: 0 });
    expect(files.grantEmpty()).toBeUndefined();
    expect([files.nextSequence, files.firstGranted, files.spare]).toEqual([7, 5, false]);
  });

  test('are all kept, even if the settings now allow fewer', () => {
    const { files } = setUp(2, [existingFile(0, 3, 'used'), existingFile(1, 4, 'used'), existingFile(2, 0, 'free')]);
    expect(files.spare).toBe(true);
    expect(files.grantEmpty()).toBeUndefined();
    expect(files.grant()?.path).toBe(path(2));
    expect(files.spare).toBe(false);
  });

  test('are reused once released, and unused ones stay free', async () => {
    const { files, statesOf } = setUp(4, [
      existingFile(0, 3, 'used'),
      existingFile(1, 4, 'used'),
      existingFile(2, 0, 'free'),
    ]);
    await files.release(4);
    expect(statesOf()).toEqual(['1 4 used']);
    expect([files.grant()?.path, files.grant()?.path, files.grant()]).toEqual([path(0), path(2), undefined]);
    // granted files are not released, because they may already hold data
    await files.release(100);
    expect(files.grant()?.path).toBe(path(1));
    expect(files.grant()).toBeUndefined();
  });
});

describe('a prepared file', () => {
  test('is free, has its full size, and counts as present', async () => {
    const { files } = setUp(2);
    const { it, asked } = mockPreparer(() => {
      // The file being prepared already has a slot, but cannot be granted yet.
      expect([files.hasFree, files.grant()]).toEqual([false, undefined]);
      expect(files.namesFrom(0)).not.toContain(walFileName(asked.length - 1));
      return true;
    });
    expect(await files.prepare(it)).toBe(true);
    expect([asked, files.made, files.hasFree]).toEqual([[path(0)], 1, true]);
    expect(files.namesFrom(0)).toEqual([walFileName(0)]);
    expect(files.grant()).toEqual({ path: path(0), sequence: 5, zeroedBytes: 16_384 });
    expect(await files.prepare(it)).toBe(true);
    expect(await files.prepare(it)).toBe(false);
    expect(asked).toEqual([path(0), path(1)]);
  });

  test('that could not be created frees its slot for a file with another name', async () => {
    const { files } = setUp(1);
    const failing = mockPreparer(false);
    expect(await files.prepare(failing.it)).toBe(false);
    expect(await files.prepare(failing.it)).toBe(false);
    expect(failing.asked).toEqual([path(0), path(1)]);
    expect([files.made, files.hasFree, files.spare]).toEqual([0, false, true]);
    expect(files.grantEmpty()?.path).toBe(path(2));
    expect(files.spare).toBe(false);
  });
});

describe('a file that a checkpoint lists', () => {
  test('exists first: a granted file is created once, and its directory synced', async () => {
    const { disk, files } = setUp(4, [existingFile(0, 3, 'used')]);
    files.grantEmpty();
    files.grantEmpty();
    expect([files.namesFrom(0), files.made]).toEqual([[walFileName(0)], 0]);
    await files.makeGranted();
    expect(disk.calls).toEqual([`create ${path(1)}`, `create ${path(2)}`, 'syncDirectory /w']);
    expect([files.namesFrom(0), files.made]).toEqual([[0, 1, 2].map(walFileName), 2]);
    expect(disk.openHandles).toBe(0);
    await files.makeGranted();
    files.entered(5);
    expect(disk.calls.slice(3)).toEqual(['syncDirectory /w']);
    expect(files.made).toBe(2);
  });

  test('gets only a directory sync if it exists, because its creator may have been killed before syncing the directory', async () => {
    const { disk, files } = setUp(4, [existingFile(0, 3, 'used'), existingFile(1, 0, 'free')]);
    files.grant();
    await files.makeGranted();
    expect(disk.calls).toEqual(['syncDirectory /w']);
    expect(disk.files.get(path(1))?.length).toBe(8192);
  });

  test('is never one whose directory entry could be lost in a crash', async () => {
    const { disk, files } = setUp(4);
    files.grantEmpty();
    disk.fault = (call) => (call.startsWith('syncDirectory') ? errorWithCode('EIO') : undefined);
    await expect(files.makeGranted()).rejects.toMatchObject({ code: 'EIO' });
    expect([files.namesFrom(0), files.made]).toEqual([[], 0]);
  });

  test('may have been created by the worker itself', () => {
    const { files } = setUp(4);
    files.grantEmpty();
    files.grantEmpty();
    files.entered(5);
    expect([files.namesFrom(0), files.made]).toEqual([[walFileName(0)], 1]);
    files.entered(5);
    expect(files.made).toBe(1);
    files.entered(6);
    expect([files.namesFrom(0), files.made]).toEqual([[0, 1].map(walFileName), 2]);
  });

  test('is never one that the worker skipped', () => {
    const { files, statesOf } = setUp(4);
    files.grantEmpty();
    files.grantEmpty();
    files.entered(6);
    expect([files.namesFrom(0), files.made]).toEqual([[walFileName(1)], 1]);
    // the skipped file is still read, in case it holds data
    expect(statesOf()).toEqual(['0 5 used', '1 6 used']);
  });

  test('is never one that is still being prepared', async () => {
    const { disk, files } = setUp(4);
    let made: Promise<void> | undefined;
    const { it } = mockPreparer(() => {
      made = files.makeGranted();
      return true;
    });
    await files.prepare(it);
    await made;
    expect(disk.calls).toEqual(['syncDirectory /w']);
  });

  test('may be a free one, or a failed one that is still needed', async () => {
    const { files } = setUp(6, [existingFile(0, 3, 'used'), existingFile(1, 4, 'used'), existingFile(2, 0, 'free')]);
    files.retire(3);
    expect(files.namesFrom(3)).toEqual([0, 1, 2].map(walFileName));
    expect(files.namesFrom(4)).toEqual([1, 2].map(walFileName));
  });
});

describe('files retired after a failed write', () => {
  test('are the current and the granted ones; the others keep their data and can be reused', async () => {
    const { files, statesOf, disk } = setUp(6, [existingFile(0, 3, 'used'), existingFile(1, 0, 'free')]);
    files.grant();
    files.grantEmpty();
    files.grantEmpty();
    files.entered(5);
    files.entered(6);
    expect(files.retire(6)).toBe(true);
    expect(statesOf()).toEqual(['0 3 used', '1 5 used', '2 6 retired', '3 7 retired']);
    // retired files do not count toward the limit
    expect([files.grantEmpty()?.sequence, files.firstGranted]).toEqual([8, 8]);
    await files.release(7);
    expect(disk.calls).toEqual([`unlink ${path(2)}`]);
    expect(statesOf()).toEqual(['3 7 retired']);
    expect([files.grant()?.path, files.grant()?.path, files.grant()]).toEqual([path(0), path(1), undefined]);
    disk.calls.length = 0;
    await files.release(7);
    expect(disk.calls).toEqual([]);
  });

  test('are released even if they cannot be removed', async () => {
    const { files, statesOf, disk } = setUp(6, [existingFile(0, 3, 'used'), existingFile(1, 4, 'used')]);
    files.retire(3);
    disk.fault = () => errorWithCode('EIO');
    await files.release(5);
    expect(statesOf()).toEqual([]);
  });

  test('are limited to 24, after which the log gives up', () => {
    const { files } = setUp(3, [existingFile(0, 3, 'used'), existingFile(1, 4, 'used')]);
    for (let count = 1; count <= 25; count++) {
      const grant = files.grantEmpty();
      files.entered(grant?.sequence ?? 0);
      expect(files.retire(grant?.sequence ?? 0), `${count}`).toBe(count <= 24);
    }
  });
});

test('a file that the worker has left keeps its written length', async () => {
  const { files } = setUp(2);
  files.grantEmpty();
  files.grantEmpty();
  files.entered(6);
  files.left(6, 4096);
  files.left(77, 8192);
  await files.release(7);
  expect([files.grant(), files.grant()]).toEqual([
    { path: path(0), sequence: 7, zeroedBytes: 0 },
    { path: path(1), sequence: 8, zeroedBytes: 4096 },
  ]);
});

test('the next group goes to the first granted file, or the next one to be granted', () => {
  const { files } = setUp(3, [existingFile(0, 3, 'used')]);
  expect(files.firstGranted).toBe(5);
  files.grantEmpty();
  files.grantEmpty();
  expect([files.firstGranted, files.nextSequence]).toEqual([5, 7]);
  files.entered(5);
  expect(files.firstGranted).toBe(6);
  files.entered(6);
  expect(files.firstGranted).toBe(7);
});

test('log file names have at least six digits, and nothing else', () => {
  for (const name of [0, 999_999, 1_000_000].map(walFileName)) expect(isWalFileName(name), name).toBe(true);
  expect(walFileName(1_000_000)).toBe('1000000.wal');
  for (const name of ['00000.wal', 'x000000.wal', '000000.wal.new', '000000_wal', 'abcdef.wal'])
    expect(isWalFileName(name), name).toBe(false);
});
