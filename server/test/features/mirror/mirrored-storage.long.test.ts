import { join } from 'node:path';
import { expect, test } from 'vitest';
import { at, committedOf, marker, mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command } from '../../support/node-fixture.ts';
import { Site } from '../snapshots/site.ts';

const DIRECTORY_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');
const COPIED = '501:b 700:c 702:d';

/** It starts inside a batch, has holes and an orphaned transaction, and ends with an open one. */
async function copyLog(storage, name = 't') {
  const mirror = await mirrorOn(storage, name, { retention: { ms: 3_600_000 } });
  const { shard, mirrors } = mirror;
  await mirrors.skipTo(shard, 501);
  await shard.copy([at(500, 'ab'), at(502, 'x', { txn: 2, span: 8 })], { from: 501 });
  await shard.copy([], { from: 510, end: 700 });
  await mirrors.abort(shard, new Set([2]));
  await Promise.all([
    shard.copy([at(700, 'c', { txn: 2 }), marker(701, 2, 'commit')], { from: 700 }),
    shard.copy([at(702, 'd', { id: 1 }), at(703, 'y', { txn: 3 })], { from: 702 }),
  ]);
  return mirror;
}

test.each(['local-file', 'journal', 's3'])('a mirror on %s keeps its offsets through a restart', (use) =>
  withStore(async (store) => {
    const engine = use === 's3' ? { ...connectionTo(store), bucket: 'archive' } : { use };
    const site = await Site.open([`engines.target=${JSON.stringify(engine)}`, 'topics=[{match: t, engine: target}]']);
    const first = await site.start();
    await copyLog(first.storage);
    await first.stop();
    const second = await site.start();
    const { shard, promote } = await mirrorOn(second.storage);
    await promote();
    await shard.append([at(0, 'e', { id: 1 })]);
    expect(await committedOf(shard)).toBe(`${COPIED} 705:e`);
    expect(new Set((await shard.segments()).map(({ instance }) => instance))).toEqual(new Set(['target']));
    await second.stop();
  }),
);

test("a snapshot restores a mirror as stopped, and a promoted topic without the source's producers", async () => {
  const site = await Site.open();
  const old = await site.start();
  await copyLog(old.storage, 'following');
  await (await copyLog(old.storage, 'promoted')).promote();
  const half = await copyLog(old.storage, 'half');
  await half.mirrors.beginPromotion(half.topic, { id: 'p', isForced: false });
  await half.mirrors.promoteShard(half.shard);
  const { storage } = await site.restored((await site.create(old)).name);

  const { shard, mirrors, topic } = await mirrorOn(storage, 'following');
  expect(topic.mirror).toMatchObject({ state: 'stopped', stop: { cause: 'restored' }, hasOwnRetention: false });
  await mirrors.resume(topic);
  await shard.copy([marker(704, 3, 'commit')], { from: 704 });
  expect(await committedOf(shard)).toBe(`${COPIED} 703:y`);

  await expect(mirrors.resume(half.topic)).rejects.toThrow('during a promotion');
  await (await mirrorOn(storage, 'half')).promote();
  for (const name of ['promoted', 'half']) {
    const writable = storage.shard(storage.topic(name), 0);
    await writable.append([at(0, 'e', { id: 1 })]);
    expect(await committedOf(writable)).toBe(`${COPIED} 705:e`);
  }
});

test('`archive restore` makes an ordinary topic of a mirror', async () => {
  const site = await Site.open(['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20']);
  const lake = `engines.lake=${JSON.stringify({ use: DIRECTORY_ENGINE, path: join(site.cwd, 'lake') })}`;
  const archive = (line) => command(['archive', ...line.split(' '), '--engine', 'lake', '--set', lake], site);
  const old = await site.start('old', [lake]);
  await (await copyLog(old.storage)).shard.copy([marker(704, 3, 'abort')], { from: 704 });
  await old.storage.alterTopic('t', { archive: { to: 'lake', after: 1, keepLocal: 0 } });
  await expect.poll(async () => (await archive('cat t')).out).toContain('b\nc\nd');
  await old.stop();
  expect(await archive('restore --data new --old-cluster-is-gone')).toMatchObject({ code: 0 });
  const restored = await site.start('new', [lake]);
  // this stops the mirrors of the old cluster, which may have copied transactions that the restore has hidden
  expect(restored.clusterId).not.toBe(old.clusterId);
  const { shard } = await mirrorOn(restored.storage);
  const { base } = await shard.append([at(0, 'e', { id: 1 })]);
  expect(await committedOf(shard)).toBe(`${COPIED} ${base}:e`);
});
