import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { ERRORS } from '../../../src/features/snapshots/errors-explained.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command } from '../../support/node-fixture.ts';
import { append, nextSnapshot, recordsOf, Site } from './site.ts';

vi.setConfig({ testTimeout: 180_000 });
const POLL = { timeout: 60_000, interval: 200 };
const IN_DIRECTORY = ['snapshots.dir=./snapshots', 'snapshots.every=1s'];
const bucketOf = (store, key?) => `engines.cold=${JSON.stringify({ ...connectionTo(store, key), bucket: 'archive' })}`;
const statusOf = async (node) => (await command(['status'], { node })).out;

function withSite(location, test) {
  if (location === 'dir') return Site.open(IN_DIRECTORY).then(test);
  return withStore(async (store) =>
    test(await Site.open([bucketOf(store), 'snapshots.engine=cold', 'snapshots.every=1s']), store),
  );
}

async function startWith(site, data, topic, sets = []) {
  const node = await site.start(data, sets);
  await node.storage.createTopic(topic);
  await append(node, topic, ['a']);
  await nextSnapshot(node);
  return node;
}

test.each(['dir', 'engine'])('a node that has lost its disk warns, and its command restores it (%s)', (location) =>
  withSite(location, async (site) => {
    await (await startWith(site, 'old', 'orders')).stop();
    const logged = [];
    const warn = (_, text) => logged.push(text);
    site.logger = { ...silentLogger, warn, child: () => site.logger };
    const empty = await site.start('empty');
    await expect.poll(() => statusOf(empty), POLL).toMatch(/could not tell.*BACKUP_AT_RISK .*started empty/s);
    expect(await empty.metrics.text()).toMatch(/^robust_backup_at_risk 1/m);
    expect(logged.filter((text) => text.includes('snapshot restore'))).toHaveLength(1);
    const [, words] = /`robust-server snapshot (.*)`/.exec(await statusOf(empty));
    await nextSnapshot(empty);
    await empty.stop();
    expect(await site.run('restore', '--latest', '--data', 'drill')).toMatchObject({ code: 0 });
    expect(await site.run(...words.split(' '), '--data', 'new')).toMatchObject({ code: 0 });
    const restored = await site.start('new');
    await nextSnapshot(restored);
    expect(await recordsOf(restored, 'orders')).toEqual(['0 a']);
    expect(await statusOf(restored)).not.toContain('BACKUP_AT_RISK');
    const { out } = await site.run('restore', '--latest', '--data', 'again', '--json');
    expect(JSON.parse(out).snapshot.cluster).toBe(restored.clusterId);
  }),
);

test.each(['dir', 'engine'])('a node that was replaced says so, and adds no snapshot (%s)', (location) =>
  withSite(location, async (site, store) => {
    store?.keys.add('old');
    const old = await startWith(site, 'old', 'orders', store ? [bucketOf(store, 'old')] : []);
    store?.keys.delete('old');
    expect(await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new')).toMatchObject({ code: 0 });
    const successor = await site.start('new');
    store?.keys.add('old');
    await expect.poll(() => statusOf(old), POLL).toContain(`cluster ${successor.clusterId} has replaced this one`);
    const own = async () => JSON.parse((await site.run('ls', '--json', '--cluster', old.clusterId)).out);
    const before = await own();
    await append(old, 'orders', ['b']);
    for (const _ of [1, 2, 3]) await nextSnapshot(successor);
    expect(await own()).toEqual(before);
  }),
);

test('two running clusters do not warn, and commands describe both when they ask for one', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const nodes = [await startWith(site, 'one', 'orders'), await startWith(site, 'two', 'clicks')];
  for (const node of nodes) {
    await expect.poll(() => statusOf(node), POLL).not.toContain('BACKUP_AT_RISK');
    await site.create(node, 'same');
    await node.stop();
  }
  const described = (at, topic) => `${nodes[at].clusterId} \\(last snapshot at 2\\S+Z; topics: ${topic}\\)`;
  for (const words of ['restore --latest', 'restore same', 'verify same', 'delete same', 'prune --dir snapshots'])
    expect((await site.run(...words.split(' '))).error).toMatch(
      new RegExp(`${described(1, 'clicks')}, ${described(0, 'orders')}`),
    );
});

test('archive restore does not point to a snapshot that cannot be read', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start, folder }) => {
      const dir = join(folder, 'backups');
      const settings = [bucketOf(store), `snapshots.dir=${dir}`];
      const node = await start(1, ...settings);
      await node.storage.createTopic('orders', { overrides: { archive: { to: 'cold', within: 5000, keepLocal: 0 } } });
      await append(node, 'orders', ['a']);
      await expect.poll(() => run(node, 'archive status'), POLL).toMatch(/^orders +5s +nothing$/m);
      await run(node, 'snapshot create broken');
      await node.stop();
      await writeFile(join(dir, node.clusterId, 'manifests', 'broken'), 'damaged');
      const flags = settings.flatMap((set) => ['--set', set]);
      const { code, out } = await command(['archive', 'restore', '--dry-run', ...flags], { cwd: folder });
      expect([code, out]).toEqual([0, expect.not.stringContaining('broken')]);
    }),
  ));

test('the hints of SNAPSHOT_DAMAGED and BACKUP_AT_RISK work when they are followed', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const node = await startWith(site, 'old', 'orders');
  await site.create(node, 'first');
  const folder = join(site.cwd, 'snapshots', node.clusterId);
  for (const file of await site.files(node)) await writeFile(file, 'damaged');
  const { error } = await site.run('restore', 'first', '--data', 'failed');
  for (const hint of [error, ERRORS.SNAPSHOT_DAMAGED.todo])
    expect(hint).toContain('use `snapshot verify` to keep the damage out of later snapshots');
  expect(await site.run('verify', 'first')).toMatchObject({ code: 1 });
  await site.create(node, 'second');
  expect(await site.run('verify', 'second')).toMatchObject({ code: 0 });

  expect(ERRORS.BACKUP_AT_RISK.todo).toMatch(/copies damaged data again.*older snapshot ends when .* is deleted/);
  const { name } = await nextSnapshot(node);
  for (const file of await readdir(join(folder, 'packs'))) await rm(join(folder, 'packs', file), { force: true });
  await site.run('verify', name);
  await expect.poll(() => statusOf(node), POLL).toMatch(/BACKUP_AT_RISK .*an older snapshot/);
  const intact = await nextSnapshot(node);
  expect(await site.run('verify', intact.name)).toMatchObject({ code: 0 });
  for (const old of await site.names()) if (old.startsWith('auto-') && old < intact.name) await site.run('delete', old);
  await expect.poll(() => statusOf(node), POLL).not.toContain('BACKUP_AT_RISK');
});
