import { chmod, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openDataDirectory } from '../src/node/data-directory.ts';

test.each([
  ['a new data directory is private', undefined, '700'],
  ['an existing one is made private', 0o755, '700'],
  ['one with the sticky bit stays shared', 0o1777, '1777'],
])('%s', async (_, before, expected) => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-mode-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const path = join(folder, 'data');
  await (await openDataDirectory(path)).release();
  if (before !== undefined) {
    await chmod(path, before);
    await (await openDataDirectory(path)).release();
  }
  expect(((await stat(path)).mode & 0o7777).toString(8)).toBe(expected);
});
