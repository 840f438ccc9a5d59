import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openDirectoryMarker, type RestoreCheck } from '../../src/runtime/fs/directory-marker.ts';

let root: string;
let dir: string;
let other: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'robust-marker-'));
  [dir, other] = [join(root, 'data'), join(root, 'other')];
  await mkdir(dir);
});
afterEach(() => rm(root, { recursive: true }));

/**
 * Opens the marker. Never calling `close` simulates a crash: the clock does not advance, so nothing more is written.
 */
const open = (path: string, check: RestoreCheck = 'copies', clock = new VirtualClock()) =>
  openDirectoryMarker(path, { check, clock });

/** Starts and stops cleanly. @returns whether the directory was detected as a copy */
async function startAndStop(path: string, check?: RestoreCheck): Promise<boolean> {
  const marker = await open(path, check);
  await marker.close();
  return marker.isCopy;
}

it('trusts a directory without a marker, and the same directory after a stop or a crash', async () => {
  expect([await startAndStop(dir), (await open(dir)).isCopy, await startAndStop(dir)]).toEqual([false, false, false]);
});

it('detects a copy made with cp -a, and still trusts the original', async () => {
  await startAndStop(dir);
  execFileSync('cp', ['-a', dir, other]);
  expect([await startAndStop(other), await startAndStop(dir)]).toEqual([true, false]);
});

it('does not mistake a renamed directory for a copy', async () => {
  await startAndStop(dir);
  await rename(dir, other);
  expect(await startAndStop(other)).toBe(false);
});

it.each([
  [
    'through a temporary file, as rsync does',
    (path, bytes) => writeFile(`${path}~`, bytes).then(() => rename(`${path}~`, path)),
  ],
  ['in place', (path, bytes) => writeFile(path, bytes)],
])('detects a backup of a running node that is written into the existing directory %s', async (_, restore) => {
  const clock = new VirtualClock();
  const path = join(dir, 'MARKER');
  const running = await open(dir, 'copies', clock);
  const backup = await readFile(path, 'utf8');
  await clock.advance(10_000);
  // rsync would skip a file that has not changed
  await expect.poll(() => readFile(path, 'utf8')).not.toBe(backup);
  await running.trust(); // resolves after the marker has been renewed
  await restore(path, backup);
  expect(await startAndStop(dir)).toBe(true);
});

it('remains a copy across restarts until it is trusted', async () => {
  await startAndStop(dir);
  execFileSync('cp', ['-a', dir, other]);
  await startAndStop(other);
  const marker = await open(other);
  expect(marker.isCopy).toBe(true);
  await marker.trust();
  expect([marker.isCopy, await startAndStop(other)]).toEqual([false, false]);
});

it.each(['', '{"inode":', 'null', '{}'])('treats a directory with the damaged marker %j as a copy', async (text) => {
  await writeFile(join(dir, 'MARKER'), text);
  expect(await startAndStop(dir)).toBe(true);
});

it('in unclean mode, treats a directory as a copy after a crash but not after a clean stop', async () => {
  await startAndStop(dir, 'unclean');
  expect((await open(dir, 'unclean')).isCopy).toBe(false);
  expect(await startAndStop(dir, 'unclean')).toBe(true);
});

it('in off mode, trusts a copy, on later starts too', async () => {
  await startAndStop(dir);
  execFileSync('cp', ['-a', dir, other]);
  expect([await startAndStop(other), await startAndStop(other, 'off'), await startAndStop(other)]).toEqual([
    true,
    false,
    false,
  ]);
});

it('keeps the previous marker when a new one cannot be written', async () => {
  await startAndStop(dir);
  await mkdir(join(dir, 'MARKER.new'));
  expect([await startAndStop(dir), await startAndStop(dir)]).toEqual([false, false]);
});

it('tells when a copy was made, also after a start that did not trust it', async () => {
  const clock = new VirtualClock();
  const madeAt = clock.wall();
  await (await open(dir, 'copies', clock)).close();
  execFileSync('cp', ['-a', dir, other]);
  await clock.advance(3_600_000);
  await (await open(other, 'copies', clock)).close();
  expect((await open(other)).copiedBefore).toBe(madeAt + 15_000);
  expect((await open(dir)).copiedBefore).toBeUndefined();
});
