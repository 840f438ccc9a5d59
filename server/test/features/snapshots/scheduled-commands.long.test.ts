import { mkdir, readdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { codeBlocksOf } from '../../../../test/support/manual-section.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, urlOf } from '../../support/node-fixture.ts';
import { tableWith } from '../tables/tables.ts';
import { append, nextSnapshot, recordsOf, Site } from './site.ts';

vi.setConfig({ testTimeout: 180_000 });
const POLL = { timeout: 60_000, interval: 300 };
const IN_DIRECTORY = ['snapshots.dir=./snapshots', 'snapshots.every=1s'];
const ARCHIVED = { overrides: { archive: { to: 'cold', within: 5000, keepLocal: 0 } } };
const flagsOf = (sets) => sets.flatMap((set) => ['--set', set]);
const inBucket = (store, every = '2s') => [
  `engines.cold=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`,
  'snapshots.engine=cold',
  `snapshots.every=${every}`,
];

async function restore(site, data, ...words) {
  const { out, error } = await site.run('restore', ...words, '--data', data, '--json');
  expect(error).toBe('');
  return JSON.parse(out).snapshot;
}

async function runUntilSnapshot(site, data) {
  const node = await site.start(data);
  await nextSnapshot(node);
  await node.stop();
  return node.clusterId;
}

test('--latest restores the newest snapshot, and --at the newest up to a time', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const node = await site.start();
  await node.storage.createTopic('orders');
  await append(node, 'orders', ['a']);
  const first = await nextSnapshot(node);
  await append(node, 'orders', ['b']);
  await nextSnapshot(node);
  await node.stop();
  expect((await restore(site, 'latest', '--latest')).name).toBe((await site.names()).at(-1));
  expect(await restore(site, 'at', '--at', first.takenAt)).toMatchObject(first);
  expect((await site.run('restore', '--at', '2h ago')).error).toContain('has no snapshot that old');
  expect(await recordsOf(await site.start('at'), 'orders')).toEqual(['0 a']);
  expect(await recordsOf(await site.start('latest'), 'orders')).toEqual(['0 a', '1 b']);
});

test.each([
  [[], 'give one of'],
  [['one', '--latest'], 'give one of'],
  [['--latest', '--at', '2h ago'], 'give one of'],
  [['--at', 'teatime'], `--at can't be "teatime"`],
  [['--latest'], 'has no snapshot'],
])('restore %j is refused, and creates nothing', async (words, message) => {
  const site = await Site.open();
  const { code, error } = await site.run('restore', ...words);
  expect(error).toContain(message);
  expect(code).not.toBe(0);
  expect(await readdir(site.cwd)).toEqual([]);
});

test("--latest never chooses a drill's snapshot unasked, but follows a takeover", async () => {
  const site = await Site.open(IN_DIRECTORY);
  const production = await runUntilSnapshot(site, 'old');
  await restore(site, 'drill', '--latest');
  const drill = await runUntilSnapshot(site, 'drill');
  expect((await site.run('restore', '--latest')).error).toContain('Name one with --cluster');
  expect((await restore(site, 'named', '--latest', '--cluster', drill)).cluster).toBe(drill);
  await runUntilSnapshot(site, 'old');
  expect((await restore(site, 'new', '--latest', '--old-cluster-is-gone')).cluster).toBe(production);
  const successor = await runUntilSnapshot(site, 'new');
  expect((await restore(site, 'again', '--latest')).cluster).toBe(successor);
});

test('--latest needs --cluster if two unrelated clusters share the store', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const clusters = [await runUntilSnapshot(site, 'one'), await runUntilSnapshot(site, 'two')];
  const { error } = await site.run('restore', '--latest');
  for (const cluster of clusters) expect(error).toContain(cluster);
  expect((await restore(site, 'new', '--latest', '--cluster', clusters[0])).cluster).toBe(clusters[0]);
});

test('prune --keep counts and deletes scheduled snapshots only with --scheduled', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const node = await site.start();
  for (const name of ['one', 'two']) {
    await site.create(node, name);
    await nextSnapshot(node);
  }
  await node.stop();
  const names = await site.names();
  await site.run('prune', '--keep', '1');
  expect(await site.names()).toEqual(names.filter((name) => name !== 'one'));
  await site.run('prune', '--keep', '1', '--scheduled');
  expect(await site.names()).toEqual(names.slice(-1));
  expect((await site.run('verify', names.at(-1))).out).toContain('is intact');
});

test('verify does not advise --full for a damaged scheduled snapshot', async () => {
  const site = await Site.open(IN_DIRECTORY);
  const node = await site.start();
  await node.storage.createTopic('orders');
  const { name } = await nextSnapshot(node);
  await node.stop();
  await rm(join(site.cwd, 'snapshots', node.clusterId, 'packs'), { recursive: true });
  const { code, out } = await site.run('verify', name);
  expect({ code, out }).toEqual({ code: 1, out: expect.stringContaining('is damaged') });
  expect(out).not.toContain('--full');
});

test.each([
  [['snapshots.every=1m'], 'Set snapshots.engine or snapshots.dir'],
  [['snapshots.dir=./snapshots', 'snapshots.keep=1d'], 'Set snapshots.every'],
  [['snapshots.dir=./snapshots', 'snapshots.copyArchives=true'], 'Set snapshots.every'],
])('%j is refused with the missing setting', async (sets, hint) => {
  const site = await Site.open(sets);
  expect((await site.run('ls')).error).toContain(hint);
});

test('a stale shard shows in ls, verify and status, and its name only to those who may describe it', async () => {
  const site = await Site.open([...IN_DIRECTORY, 'access.anonymous=refused', 'access.adminPassword=ours']);
  const node = await site.start();
  const admin = { node, env: { ROBUST_USER: 'admin', ROBUST_PASSWORD: 'ours' }, stdin: 'a long password' };
  for (const line of ['user add ann --role read --password-file -', 'acl add deny ann describe topic payroll'])
    expect(await command(line.split(' '), admin)).toMatchObject({ code: 0 });
  const shard = node.storage.shard.bind(node.storage);
  vi.spyOn(node.storage, 'shard').mockImplementation((topic, index) => {
    if (topic.name === 'payroll') throw new Error('the disk failed');
    return shard(topic, index);
  });
  await node.storage.createTopic('payroll');
  await nextSnapshot(node);
  const { name } = await nextSnapshot(node);
  expect((await site.run('ls')).out).toMatch(new RegExp(`^${name} .* 1 stale shard$`, 'm'));
  const verified = await site.run('verify', name);
  expect(verified).toMatchObject({ code: 1, out: expect.stringMatching(/payroll\/0: stale.*is incomplete/s) });
  expect((await command(['status'], admin)).out).toMatch(/BACKUP_AT_RISK .*incomplete.*payroll\/0: the disk failed/);
  const { out } = await command(['status'], { node, env: { ROBUST_USER: 'ann', ROBUST_PASSWORD: admin.stdin } });
  expect(out).toContain('(hidden)/0');
  expect(out).not.toContain('payroll');
  const anonymous = await (await fetch(`${urlOf(node)}/readyz?verbose`)).text();
  expect(anonymous).toContain('BACKUP_AT_RISK');
  expect(anonymous).not.toMatch(/payroll|disk/);
});

test('verify names the ranges left to an archive, and archive restore points to the snapshot', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start, folder }) => {
      const offline = async (line) =>
        (await command([...line.split(' '), ...flagsOf(inBucket(store))], { cwd: folder })).out;
      const node = await start(1, ...inBucket(store));
      await node.storage.createTopic('orders', ARCHIVED);
      await append(node, 'orders', ['a']);
      const verify = async () => offline(`snapshot verify ${(await nextSnapshot(node)).name}`);
      await expect.poll(verify, POLL).toMatch(/is partly verified.*Not read: 1 range/s);
      expect(await run(node, 'cost')).toMatch(/^\(backup\) +cold +newest snapshot.*requests add about \$29\.30/ms);
      await node.stop();
      const [{ text }] = codeBlocksOf('reference/operations/archive-restore.md', '# Restore from an archive');
      expect(await offline(/archive restore.*/.exec(text)[0].replace(' -c robust.yaml', ''))).toMatch(
        /Snapshot auto-.* snapshot restore --latest --old-cluster-is-gone/,
      );
    }),
  ));

test('archive restore points to the snapshot although another manifest is unreadable', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start, folder }) => {
      const dir = join(folder, 'backups');
      const settings = [...inBucket(store).filter((one) => !one.startsWith('snapshots')), `snapshots.dir=${dir}`];
      const node = await start(1, ...settings);
      await node.storage.createTopic('orders', ARCHIVED);
      await append(node, 'orders', ['a']);
      await expect.poll(() => run(node, 'archive status'), POLL).toMatch(/^orders +5s +nothing$/m);
      await run(node, 'snapshot create intact');
      await node.stop();
      const [cluster] = await readdir(dir);
      await symlink('loop', join(dir, cluster, 'manifests', 'loop'));
      const { out } = await command(['archive', 'restore', '--dry-run', ...flagsOf(settings)], { cwd: folder });
      expect(out).toContain('Snapshot intact also has');
    }),
  ));

test('--latest passes over an unreadable manifest only if the loss is accepted', async () => {
  const site = await Site.open();
  const old = await site.start();
  await old.storage.createTopic('orders');
  await append(old, 'orders', ['a']);
  await site.create(old, 'intact');
  await old.stop();
  const newest = 'auto-20990101-000000-000';
  await symlink(newest, join(site.cwd, 'snapshots', old.clusterId, 'manifests', newest));
  expect((await site.run('restore', '--latest', '--data', 'refused')).error).toMatch(/^IO_ERROR/);
  const { out, error } = await site.run('restore', '--latest', '--accept-loss', '--data', 'new');
  expect(out + error).toContain(newest);
  expect(await recordsOf(await site.start('new'), 'orders')).toEqual(['0 a']);
});

test('every node withdraws its figure while the archive has lost records, or the store fails', () =>
  withStore((store) =>
    withNodes(new MemoryMeta(), async ({ start }) => {
      const nodes = [await start(1, ...inBucket(store)), await start(2, ...inBucket(store))];
      const expectAll = async (status, metrics) => {
        for (const node of nodes) {
          await expect.poll(async () => (await command(['status'], { node })).out, POLL).toMatch(status);
          expect(await node.metrics.text()).toMatch(metrics);
        }
      };
      const healthy = [/died now: the last \d+s$/m, /^robust_backup_loss_seconds \d.*^robust_backup_at_risk 0/ms];
      const unknown = /^robust_backup_loss_seconds \+Inf.*^robust_backup_at_risk 1/ms;
      await nodes[0].storage.createTopic('orders', ARCHIVED);
      await append(nodes[0], 'orders', ['a']);
      await expectAll(...healthy);

      await expect.poll(() => run(nodes[1], 'archive status'), POLL).toMatch(/^orders +5s +nothing$/m);
      const segments = [...store.bucket.objects].filter(([key]) => key.includes('/seg/'));
      for (const [key] of segments) store.bucket.objects.delete(key);
      await run(nodes[1], 'archive status');
      await expectAll(/could not tell: records are lost/, unknown);
      for (const [key, object] of segments) store.bucket.objects.set(key, object);
      await run(nodes[1], 'archive status');
      await expectAll(...healthy);

      store.refuses = 'snapshots';
      await expectAll(/could not tell: the last attempt failed.*BACKUP_AT_RISK .*failing/s, unknown);
      store.refuses = undefined;
      await expectAll(...healthy);
      await nodes.shift().stop();
      await nextSnapshot(nodes[0]);
      await expectAll(...healthy);
    }),
  ));

test('the figure is withdrawn soon after an idle archive refuses requests or is emptied', () =>
  withStore((archive) =>
    withStore(async (backup) => {
      const own = `engines.backup=${JSON.stringify({ ...connectionTo(backup), bucket: 'archive' })}`;
      const node = await (await Site.open([...inBucket(archive), own, 'snapshots.engine=backup'])).start();
      const status = async () => (await command(['status'], { node })).out;
      await node.storage.createTopic('orders', ARCHIVED);
      await append(node, 'orders', ['a']);
      await expect.poll(() => run(node, 'archive status'), POLL).toMatch(/^orders +5s +nothing$/m);
      archive.keys.clear();
      await expect.poll(status, POLL).toMatch(/could not tell: a store/);
      archive.keys.add('first');
      await expect.poll(status, POLL).toMatch(/died now: the last \d+s$/m);
      archive.bucket.objects.clear();
      await expect.poll(status, POLL).toMatch(/could not tell: records are lost/);
    }),
  ));

test("the status names tables.dir while it has a deleted topic's table", () =>
  withStore(async (store) => {
    const node = await (await Site.open(inBucket(store))).start();
    await run(node, 'topic create t --table-every 1s');
    await append(node, 't', ['a']);
    await tableWith(node, 1);
    await node.storage.deleteTopic('t');
    await nextSnapshot(node);
    await expect.poll(async () => (await command(['status'], { node })).out, POLL).toMatch(/lack tables.dir/);
  }));

test('cost --load prices the records that the kept snapshots hold', () =>
  withStore(async (store) => {
    const cost = async (sets, ...flags) => {
      const all = flagsOf([...inBucket(store, '1m'), ...sets]);
      return (await command(['cost', '--load', '1MiB/s', '--retention', '3d', ...all, ...flags])).out;
    };
    const hours = async (...sets) => JSON.parse(await cost(sets, '--json')).backup.bytes / 2 ** 20 / 3600;
    const archived = ['defaults.archive.to=cold', 'defaults.archive.after=1h'];
    expect(await cost([])).toContain(
      'The backup in cold adds $7.55 a month for requests, and $19.41 to store 843.8 GiB',
    );
    expect(await hours('snapshots.keep=1d')).toBe(4 * 24);
    // the newest snapshot, a day of hourly ones and six daily ones
    expect(await hours(...archived)).toBe(1 + 24 + 6);
    expect(await hours(...archived, 'snapshots.copyArchives=true')).toBe(10 * 24);
  }));

test('a manifest that cannot be read is listed, and stops only a restore that may have meant it', async () => {
  const site = await Site.open();
  const node = await site.start();
  const cluster = node.clusterId;
  const { name } = await site.create(node, 'first');
  await node.stop();
  const add = (folder, name) => mkdir(join(site.cwd, 'snapshots', folder, 'manifests', name), { recursive: true });
  await add(cluster, 'frozen');
  await add('0'.repeat(36), 'foreign');
  expect((await site.run('ls')).out).toMatch(/frozen.*IO_ERROR/);
  expect(await restore(site, 'new', '--latest', '--old-cluster-is-gone')).toMatchObject({ name });
  const before = new Date().toISOString();
  await add(cluster, 'auto-29990101-000000-000');
  for (const which of [['--latest'], ['--at', '2999-01-02T00:00Z']])
    expect((await site.run('restore', ...which, '--data', 'other')).error).toContain('IO_ERROR');
  expect(await restore(site, 'other', '--at', before)).toMatchObject({ name });
});
