import { chmod, mkdtemp, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openDataDirectory } from '../../src/node/data-directory.ts';
import { inFolder } from '../support/node-fixture.ts';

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

test('a symbolic link in the data directory is not followed', () =>
  inFolder(async (folder) => {
    const [data, outside] = [join(folder, 'data'), join(folder, 'outside')];
    await (await openDataDirectory(data)).release();
    await writeFile(outside, '');
    await chmod(outside, 0o644);
    await symlink(outside, join(data, 'link'));
    await (await openDataDirectory(data)).release();
    expect((await stat(outside)).mode & 0o777).toBe(0o644);
  }));
