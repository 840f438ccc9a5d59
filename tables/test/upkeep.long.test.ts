import { expect, test } from 'vitest';
import { memberClock } from '../../core/test/cluster/member-clock.ts';
import { DAY_MS } from '../src/days.ts';
import { decodeManifest } from '../src/iceberg/manifest.ts';
import { GRACE_MS, jsonEncoder, openWorld } from './world.ts';

async function commitMany({ append, clock }, count) {
  const values = Array.from({ length: count }, (_, at) => `${at}`);
  for (const value of values) {
    await append('t', [value]);
    await clock.advance(1000);
  }
  return values;
}

test('small files are merged, and the replaced ones stay readable for the grace period', async () => {
  const world = await openWorld();
  const { store, clock } = world;
  await world.create('t');
  await world.start();
  const first = await commitMany(world, 10);
  const early = store.metadata('t').snapshots.at(-1);
  store.files.set('t/metadata/notes.txt', Buffer.from('not ours'));
  const later = await commitMany(world, GRACE_MS / 1000 - 1);
  expect(store.values('t', early)).toEqual(first);
  expect(store.plan('t').files.length).toBeLessThan(16);
  await clock.advance(3 * GRACE_MS);
  expect([store.values('t'), store.unused('t')]).toEqual([[...first, ...later], []]);
  expect(store.metadata('t').snapshots).toHaveLength(1);
  expect(store.files.has('t/metadata/notes.txt')).toBe(true);
});

test('days past the retention are dropped without traffic, also from full manifests', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  await create('t');
  for (let age = 600; age >= 0; age--) await append('t', [`${age}`], { timestamp: clock.wall() - age * DAY_MS });
  const tables = await start();
  await clock.advance(3 * GRACE_MS);
  expect(store.values('t')).toHaveLength(601);
  await expect(storage.alterTopic('t', { table: { retention: 2 } })).rejects.toThrow('must be at least 1d');
  await storage.alterTopic('t', { table: { retention: 2 * DAY_MS } });
  await clock.advance(3 * GRACE_MS);
  expect([store.values('t'), store.unused('t')]).toEqual([['2', '1', '0'], []]);
  const bytes = store.plan('t').files.reduce((sum, file) => sum + file.bytes, 0);
  expect(tables.list()).toMatchObject([{ rows: 3, files: 3, bytes }]);
});

test('one wrong clock expires no snapshot and no day', async () => {
  const world = await openWorld();
  const { store } = world;
  const { clock, jumpAlone, othersFollow } = memberClock(world.clock);
  await world.create('t', { table: { every: 1000, retention: 2 * DAY_MS } });
  await world.start({ clock, graceMs: DAY_MS });
  const values = await commitMany(world, 3);
  const { snapshots } = store.metadata('t');
  jumpAlone();
  await world.clock.advance(3 * GRACE_MS);
  expect([store.values('t'), store.metadata('t').snapshots]).toEqual([values, snapshots]);
  othersFollow();
  await world.clock.advance(3 * GRACE_MS);
  expect(store.values('t')).toEqual([]);
});

test('a merge that fails is reported, and new records still arrive', async () => {
  const world = await openWorld();
  await world.create('t');
  const merge = (files) => jsonEncoder().merge(files.slice(1));
  const tables = await world.start({ encoder: { ...jsonEncoder(), merge } });
  const values = await commitMany(world, 40);
  expect(world.store.values('t')).toEqual(values);
  expect(tables.warnings()).toMatchObject([{ code: 'TABLE_FAILING', detail: expect.stringContaining('merging') }]);
});

test('a damaged manifest is never read as other files', async () => {
  const world = await openWorld();
  await world.create('t');
  await world.start();
  await commitMany(world, 1);
  const { manifests, files } = world.store.plan('t');
  const intact = world.store.files.get(`t/${manifests[0].path}`);
  const outcomes = new Set();
  for (let at = 0; at < intact.length; at++)
    for (const damaged of [intact.subarray(0, at), Buffer.from(intact).fill(intact[at] ^ 1, at, at + 1)])
      try {
        outcomes.add(JSON.stringify(decodeManifest(damaged, 'm')));
      } catch (error) {
        outcomes.add(error.code);
      }
  expect(outcomes).toEqual(new Set(['TABLE_DAMAGED', JSON.stringify(files)]));
});
