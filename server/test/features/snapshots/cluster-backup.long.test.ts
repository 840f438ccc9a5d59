import { cp, rename, rm } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, inFolder } from '../../support/node-fixture.ts';

const FAST = ['storage.maintenanceIntervalMs=200', 'storage.manifestIntervalMs=200'];

test.each([3, 1])(
  '%i of three nodes that go back to a backup get the archived records after open journal and local segments',
  { timeout: 240_000 },
  (left) =>
    withStore((store) =>
      inFolder(async (folder) => {
        const lake = `engines.lake=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
        const nodes = new ClusterNodes({ folder, sets: [lake, ...FAST], startMs: 120_000 });
        const each = (step) => Promise.all(nodes.ids.map((id) => step(id, nodes.dataOf(id))));
        const run = async (line) =>
          (await command([...line.split(' '), '--admin', `http://127.0.0.1:${nodes.portsOf(1).admin}`])).out;
        const shards = ['t --shard 0', ...[0, 1, 2].map((shard) => `local --shard ${shard}`)];
        const publish = (value) => Promise.all(shards.map((shard) => run(`pub ${shard} ${value}`)));
        try {
          await nodes.begin();
          await run('topic create t --shards 1');
          await run('topic create local --shards 3 --engine local');
          await publish('before');
          await each((id) => nodes.node(id).kill());
          await each((_, data) => cp(data, `${data}.backup`, { recursive: true }));
          await each((id) => nodes.start(id));
          await nodes.allUp();
          await publish('after');
          for (const topic of ['t', 'local']) await run(`topic alter ${topic} --archive-to lake --archive-after 1s`);
          const archived = async (shard) =>
            (await command(['archive', 'cat', ...shard.split(' '), '--set', lake], { cwd: folder })).out;
          for (const shard of shards)
            await expect.poll(() => archived(shard), { timeout: 60_000, interval: 1000 }).toBe('before\nafter\n');
          await each((id) => nodes.stop(id));

          await each((_, data) => rm(data, { recursive: true }).then(() => rename(`${data}.backup`, data)));
          const takeOver = `node.takeOverStoresBefore=${new Date().toISOString()}`;
          if (left === 1) {
            await command(['cluster', 'recover', '--data', nodes.dataOf(1), '--others-are-lost'], { cwd: folder });
            await nodes.start(1, [], [takeOver]);
            await expect
              .poll(() => run('sub t --from start --no-follow'), { timeout: 60_000, interval: 1000 })
              .toBe('before\nafter\n');
            return;
          }
          await each((id) => nodes.start(id, [], [takeOver]));
          await nodes.allUp();
          await publish('new');
          for (const shard of shards)
            expect(await run(`sub ${shard} --from start --no-follow`), shard).toBe('before\nafter\nnew\n');
        } finally {
          await each((id) => nodes.node(id).kill());
        }
      }),
    ),
);
