import { existsSync } from 'node:fs';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { command, inFolder, withNode } from '../../../server/test/support/node-fixture.ts';

const POLL = { timeout: 15_000, interval: 100 };
const instanceAt = (root: string): string =>
  `engines.nas=${JSON.stringify({ use: 'opendal', service: 'fs', options: { root }, patienceMs: 0 })}`;

/** Renames stand in for the mount. */
async function volumeIn(folder: string) {
  const root = join(folder, 'mnt');
  await mkdir(root);
  return {
    root,
    unmount: () => rename(root, `${root}.real`).then(() => mkdir(root)),
    mount: () => rm(root, { recursive: true }).then(() => rename(`${root}.real`, root)),
  };
}

const statusOf = async (node): Promise<string> => (await command(['status'], { node })).out;

test('a root that is unmounted under a running node takes no records, and is used again once it is back', () =>
  inFolder(async (folder) => {
    const { root, mount, unmount } = await volumeIn(folder);
    await withNode({ sets: [instanceAt(root)] }, async (node) => {
      const run = (line: string) => command(line.split(' '), { node });
      await run('topic create orders --engine nas');
      await run('pub orders before');
      await unmount();
      const during = run('pub orders during');
      await expect.poll(() => statusOf(node), POLL).toContain('mounted');
      expect(await readdir(root)).toEqual([]);
      await mount();
      await during;
      await expect.poll(async () => (await run('pub orders after')).code, POLL).toBe(0);
      expect((await run('sub orders --from start --count 1')).out).toContain('before');
    });
  }));

test('a snapshot fails while the root is unmounted, and writes nothing into the mount point', () =>
  inFolder(async (folder) => {
    const { root, mount, unmount } = await volumeIn(folder);
    await withNode({ sets: [instanceAt(root), 'snapshots.engine=nas'] }, async (node) => {
      const snapshot = (name: string) => command(['snapshot', 'create', name], { node });
      expect((await snapshot('before')).code).toBe(0);
      await unmount();
      expect(await snapshot('during')).toMatchObject({ code: 1, error: expect.stringContaining('mounted') });
      expect(await readdir(root)).toEqual([]);
      await mount();
      expect((await snapshot('after')).code).toBe(0);
    });
  }));

test('a node that restarts while the root is unmounted waits for it, although it has no segments there', () =>
  inFolder(async (folder) => {
    const { root, mount, unmount } = await volumeIn(folder);
    const sets = [instanceAt(root), `data=${join(folder, 'data')}`];
    await withNode({ sets }, async () => {});
    await unmount();
    await withNode({ sets }, async (node) => {
      expect(await readdir(root)).toEqual([]);
      expect(await statusOf(node)).toContain('mounted');
      await mount();
      await expect.poll(() => statusOf(node), POLL).not.toContain('mounted');
    });
  }));

test.each(['snapshot ls', 'archive verify'])('%s refuses a root that does not exist, and does not create it', (line) =>
  inFolder(async (cwd) => {
    const root = join(cwd, 'typo');
    const { error } = await command([...line.split(' '), '--set', instanceAt(root), '--set', 'snapshots.engine=nas'], {
      cwd,
    });
    expect(existsSync(root)).toBe(false);
    expect(error).toContain('does not exist');
  }),
);
