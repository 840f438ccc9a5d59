import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createSyncFileSystem } from '../../src/runtime/fs/node-sync.ts';

let path: string;
let calls: string[];
let syncError: Error | undefined;

// Record the calls and pass them on to the real functions.
beforeEach(() => {
  path = join(fs.mkdtempSync(join(tmpdir(), 'macos-sync-')), 'log');
  calls = [];
  syncError = undefined;
  const { openSync, writevSync, fdatasyncSync } = fs;
  vi.spyOn(fs, 'openSync').mockImplementation((file, flags, mode) => {
    if (file === path) calls.push((Number(flags) & fs.constants.O_DSYNC) === 0 ? 'open' : 'open O_DSYNC');
    return openSync(file, flags, mode);
  });
  vi.spyOn(fs, 'writevSync').mockImplementation((fd, buffers, position) => {
    calls.push('write');
    return writevSync(fd, buffers, position);
  });
  vi.spyOn(fs, 'fdatasyncSync').mockImplementation((fd) => {
    calls.push('sync');
    if (syncError !== undefined) throw syncError;
    fdatasyncSync(fd);
  });
  syncBuiltinESMExports();
});

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  fs.rmSync(join(path, '..'), { recursive: true });
});

test.each([
  ['linux', ['open O_DSYNC', 'write', 'write']],
  ['darwin', ['open', 'write', 'sync', 'write', 'sync']],
] as const)('on %s, two durable writes make the calls %j', (platform, expected) => {
  const disk = createSyncFileSystem({ platform });
  for (const flags of ['wx+ds', 'r+ds'] as const) {
    calls = [];
    const fd = disk.open(path, flags);
    disk.writev(fd, [Buffer.from('a'), Buffer.from('b')], 0);
    disk.writev(fd, [Buffer.from(flags)], 2);
    disk.close(fd);
    expect(calls).toEqual(expected);
    expect(fs.readFileSync(path, 'utf8')).toContain(`ab${flags}`);
  }
  expect(() => disk.open(path, 'wx+ds')).toThrow(/EEXIST/);
});

test('on macOS an ordinary file is not synced, even if it reuses the descriptor of a durable one', () => {
  const disk = createSyncFileSystem({ platform: 'darwin' });
  disk.close(disk.open(path, 'wx+ds'));
  const fd = disk.open(path, 'r+');
  disk.writev(fd, [Buffer.from('a')], 0);
  disk.close(fd);
  expect(calls).toEqual(['open', 'open', 'write']);
});

test('on macOS a durable write fails when its sync fails', () => {
  const disk = createSyncFileSystem({ platform: 'darwin' });
  const fd = disk.open(path, 'wx+ds');
  syncError = new Error('EIO');
  expect(() => disk.writev(fd, [Buffer.from('a')], 0)).toThrow(syncError);
  disk.close(fd);
});
