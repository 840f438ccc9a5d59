import { cp, rename, rm } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { connectionTo, withStore } from './engine-stores.ts';
import { command, inFolder } from './node-fixture.ts';

const FAST = ['storage.maintenanceIntervalMs=200', 'storage.manifestIntervalMs=200'];

test(
  'three nodes that go back to a backup get the archived records after an open journal segment',
  { timeout: 240_000 },
  () =>
    withStore((store) =>
      inFolder(async (folder) => {
        const lake = `engines.lake=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
        const nodes = new ClusterNodes({ folder, sets: [lake, ...FAST], startMs: 120_000 });
        const each = (step) => Promise.all(nodes.ids.map((id) => step(id, nodes.dataOf(id))));
        const run = async (line) =>
          (await command([...line.split(' '), '--admin', `http://127.0.0.1:${nodes.portsOf(1).admin}`])).out;
        try {
          await nodes.begin();
          await run('topic create t --shards 1');
          await run('pub t before');
          await each((id) => nodes.node(id).kill());
          await each((_, data) => cp(data, `${data}.backup`, { recursive: true }));
          await each((id) => nodes.start(id));
          await nodes.allUp();
          await run('pub t after');
          await run('topic alter t --archive-to lake --archive-after 1s');
          const archived = async () => (await command(['archive', 'cat', 't', '--set', lake], { cwd: folder })).out;
          await expect.poll(archived, { timeout: 60_000, interval: 1000 }).toBe('before\nafter\n');
          await each((id) => nodes.stop(id));

          await each((_, data) => rm(data, { recursive: true }).then(() => rename(`${data}.backup`, data)));
          const takeOver = `node.takeOverStoresBefore=${new Date().toISOString()}`;
          await each((id) => nodes.start(id, [], [takeOver]));
          await nodes.allUp();
          await run('pub t new');
          expect(await run('sub t --from start --no-follow')).toBe('before\nafter\nnew\n');
        } finally {
          await each((id) => nodes.node(id).kill());
        }
      }),
    ),
);
