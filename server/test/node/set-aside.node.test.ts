import { execSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { nodeFileSystem } from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { expect, test, vi } from 'vitest';
import { refuseSecondCluster } from '../../src/node/empty-disk.ts';
import { setMemberAside, setRecordsAside } from '../../src/node/set-aside.ts';
import { inFolder } from '../support/node-fixture.ts';

/** Where each file of node 2 belongs afterwards. */
const MOVES = {
  'data/raft/rows': 'data/replaced-node-2/raft/rows',
  'data/MARKER': 'data/replaced-node-2/MARKER',
  'data/engines/local/wal/1': 'data/replaced-node-2/engines/local/wal/1',
  'data/CLUSTER': 'data/CLUSTER',
  'linked/rows': 'linked/replaced-node-2/rows',
  'journal/INSTANCE': 'journal/replaced-node-2/INSTANCE',
  'journal/wal/1': 'journal/replaced-node-2/wal/1',
  'journal/notes': 'journal/notes',
  'template/added/wal/1': 'template/added/replaced-node-2/wal/1',
  'template/unrelated/wal/1': 'template/unrelated/wal/1',
  'shared/wal/1': 'shared/wal/1',
};
const ADDED = [{ name: 'added', template: 'local-file' }];

const engine = (name, source, placement, dir) => ({
  name,
  source,
  definition: { name, capabilities: { placement } },
  config: { dir },
});

async function volume(root: string, suffix = '') {
  for (const path of Object.keys(MOVES)) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), path + suffix);
  }
  const link = join(root, 'data/engines/linked');
  if (!existsSync(link)) await symlink(join(root, 'linked'), link);
  return {
    data: join(root, 'data'),
    node: { id: 2 },
    meta: { addrs: ['127.0.0.1:1'] },
    draft: { exactOrigin: () => ({ kind: 'file' }) },
    engines: [
      engine('journal', 'first-party', 'cluster', join(root, 'journal')),
      engine('nfs', 'package', 'cluster', join(root, 'shared')),
    ],
    engineTemplates: [engine('local-file', 'first-party', 'node', join(root, 'template'))],
  };
}

/** The steps of a node's start that concern its old data. */
async function start(config) {
  const data = { metaDir: join(config.data, 'meta'), raftDir: join(config.data, 'raft') };
  await refuseSecondCluster(config, { data });
  if (!existsSync(join(data.raftDir, 'CLIENT'))) {
    if (existsSync(data.raftDir)) await setMemberAside(config, 2);
    // until the cluster has admitted the node, a recovery may need the records
    for (const path of Object.keys(MOVES).slice(1)) expect(existsSync(join(config.data, '..', path)), path).toBe(true);
    await mkdir(data.raftDir);
    await writeFile(join(data.raftDir, 'CLIENT'), '');
  }
  await setRecordsAside(config, ADDED);
}

test('the next start completes a set-aside that crashed after any step', () =>
  inFolder(async (folder) => {
    using sync = vi.spyOn(nodeFileSystem, 'syncDirectory');
    for (let crashAt = 1, steps = 1; steps >= crashAt - 1; crashAt++) {
      const root = join(folder, `${crashAt}`);
      const config = await volume(root);
      steps = 0;
      sync.mockImplementation(async () => {
        if (++steps === crashAt) throw new Error('crash');
      });
      await start(config).catch((error) => expect(error.message).toContain('crash'));
      sync.mockResolvedValue();
      await start(config);
      for (const [from, to] of Object.entries(MOVES)) expect(await readFile(join(root, to), 'utf8')).toBe(from);

      await writeFile(join(root, 'journal/INSTANCE'), 'of the new member');
      await start(config);
      expect(await readFile(join(root, 'journal/INSTANCE'), 'utf8')).toBe('of the new member');
    }
  }));

test('a second set-aside of the same node overwrites nothing', () =>
  inFolder(async (root) => {
    await start(await volume(root));
    const config = await volume(root, ' again');
    await setMemberAside(config, 2);
    await setRecordsAside(config, ADDED);
    const read = (name) => readFile(join(root, 'journal', name, 'INSTANCE'), 'utf8');
    expect(await read('replaced-node-2')).toBe('journal/INSTANCE');
    expect(await read('replaced-node-2-2')).toBe('journal/INSTANCE again');
  }));

test('the files of a running engine stay in place', () =>
  inFolder(async (root) => {
    const config = await volume(root);
    const lock = await lockDirectory(join(root, 'journal'));
    await expect(start(config).finally(lock.release)).rejects.toMatchObject({ code: 'DIRECTORY_LOCKED' });
    expect(existsSync(join(root, 'journal/INSTANCE'))).toBe(true);
  }));

test("the error for a plug-in's own directory names a command that lets the node start", () =>
  inFolder(async (root) => {
    const config = await volume(root);
    config.engines.push(engine('level', 'package', 'node', join(root, 'shared')));
    const { hint } = await start(config).catch((error) => error);
    execSync(hint.split('`')[1]);
    await start(config);
    expect(existsSync(join(root, 'shared/replaced-node-2/wal/1'))).toBe(true);
  }));
