import { sleep } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { SchemaStore } from '../../../../brokers/common/src/schemas/store.ts';
import { decodeDocument, encodeDocument } from '../../../../core/src/archive/manifest.ts';
import { NO_FAULTS } from '../support/fault-profile.ts';
import { lakeWorld } from './lake-world.ts';
import { HOUR, MINUTE } from './skipping-clock.ts';

const ARCHIVED = { archive: { to: 'lake', within: MINUTE, keepLocal: 0 } };
const INTACT = { checkedAt: expect.any(Number), topics: [expect.objectContaining({ missing: [], isBehind: false })] };

async function archivedWorld(overrides: object = ARCHIVED, size = 1) {
  const world = await lakeWorld('objects', size);
  await world.create('t', overrides);
  for (const value of ['value-a', 'value-b', 'value-c']) {
    await world.write('t', [value]);
    await world.run(sleep(world.cluster, 2 * MINUTE));
  }
  return {
    ...world,
    store: world.cluster.stores.get('lake'),
    check: (method?) => world.run(world.cluster.check(method)),
    warnings: () =>
      world
        .storage()
        .status()
        .warnings.map(({ code }) => code),
    manifests: () => [...world.bucket.objects.keys()].filter((key) => key.includes('/manifest')).sort(),
  };
}

test.each([ARCHIVED, { engine: 'lake' }])('a deleted object is reported until it is back: %j', async (overrides) => {
  const world = await archivedWorld(overrides);
  const putBack = world.lose('value-b');
  // the first two archived segments have been merged
  const base = overrides === ARCHIVED ? 0 : 1;
  expect((await world.check()).topics).toMatchObject([{ missing: [{ base, end: 2 }] }]);
  expect(world.warnings()).toContain('SEGMENT_LOST');
  expect(await (await world.restore()).read('t')).toEqual(['0:value-a', '2:value-c'].slice(1 - base));
  putBack();
  expect(await world.check()).toEqual(INTACT);
  expect(world.warnings()).toEqual([]);
});

test('the loss of the newest manifests is reported, although a restore cannot notice it', async () => {
  const world = await archivedWorld();
  const older = world.manifests().length;
  await world.write('t', ['value-d']);
  await world.run(sleep(world.cluster, 3 * MINUTE));
  for (const key of world.manifests().slice(older)) world.bucket.objects.delete(key);
  expect((await world.check()).topics).toMatchObject([{ missing: [{ base: 3, end: 4 }] }]);
  expect(world.warnings()).toEqual(['ARCHIVE_OVERDUE', 'SEGMENT_LOST']);
  expect(await (await world.restore()).read('t')).toHaveLength(3);
});

const HARMS = {
  'all are deleted': (objects, keys) => keys.map((key) => objects.delete(key)),
  'the newest is deleted': (objects, keys) => objects.delete(keys.at(-1)),
  'the newest is damaged': (objects, keys) =>
    objects.set(keys.at(-1), { ...objects.get(keys.at(-1)), bytes: Buffer.from('damaged') }),
};

test.each(Object.keys(HARMS))('an idle cluster writes one manifest again if %s', async (harm) => {
  const world = await archivedWorld(ARCHIVED, 3);
  await world.skip(HOUR);
  HARMS[harm](world.bucket.objects, world.manifests());
  const left = world.manifests();
  // the node that checks need not be the one that writes manifests
  const statuses = await world.run(Promise.all(world.cluster.running.map(({ storage }) => storage.archiveStatus())));
  const checker = world.cluster.running[statuses.findIndex(({ manifests }) => manifests[0].number === 0)];
  const check = () => world.run(world.cluster.check('request', checker));
  await check();
  await world.run(sleep(world.cluster, 2 * MINUTE));
  expect(await check()).toEqual(INTACT);
  expect(await (await world.restore()).read('t')).toEqual(['0:value-a', '1:value-b', '2:value-c']);
  await world.skip(HOUR);
  expect(world.manifests().filter((key) => !left.includes(key))).toHaveLength(1);
});

test('a manifest is written again if one of its pages is deleted', async () => {
  const world = await archivedWorld();
  await world.skip(HOUR);
  // makes the previous document a page of the newest manifest
  const [page, key] = world.manifests().slice(-2);
  const object = world.bucket.objects.get(key);
  const bytes = encodeDocument({ ...decodeDocument(object.bytes, Number(key.split('/').at(-1))), pages: 1 });
  world.bucket.objects.set(key, { ...object, bytes });
  world.bucket.objects.delete(page);
  expect((await world.check()).error?.message).toContain('no such manifest');
  await world.run(sleep(world.cluster, 2 * MINUTE));
  expect(await (await world.restore()).read('t')).toEqual(['0:value-a', '1:value-b', '2:value-c']);
});

test('no manifest is written again in a store that another cluster has taken over', async () => {
  const world = await archivedWorld();
  await world.skip(HOUR);
  const copy = await world.cluster.copy();
  const [{ process }] = world.cluster.running;
  process.pause();
  await copy.pass(MINUTE);
  await copy.boot(copy.clock.wall() + 1);
  copy.kill();
  process.resume();
  HARMS['all are deleted'](world.bucket.objects, world.manifests());
  expect((await world.check()).topics[0].missing).not.toEqual([]);
  await world.skip(HOUR);
  expect(world.manifests()).toEqual([]);
});

test('a hung store gives no answer, and does not clear a known loss', async () => {
  const world = await archivedWorld();
  world.lose('value-b');
  const known = await world.check();
  world.store.weather = { ...NO_FAULTS, delayMs: 24 * HOUR };
  const startedAt = world.cluster.clock.monotonic();
  expect(await world.check()).toEqual({ ...known, error: { message: expect.stringContaining('still running') } });
  expect(world.cluster.clock.monotonic() - startedAt).toBeLessThan(11_000);
  await world.check('round');
  expect(world.warnings()).toContain('SEGMENT_LOST');
});

test('a background check that fails warns until one passes', async () => {
  const world = await archivedWorld();
  world.bucket.trouble = 'denied';
  await world.check('round');
  expect(world.warnings()).toContain('ARCHIVE_OVERDUE');
  world.bucket.trouble = undefined;
  await world.skip(HOUR + MINUTE);
  await world.check('round');
  expect(world.warnings()).toEqual([]);
});

test('callers share one check, which changes nothing, reads no old segment, and repeats daily', async () => {
  const { cluster, bucket, store, ...world } = await archivedWorld();
  const requestsOf = async (...methods) => {
    const before = store.requests;
    await world.run(Promise.all(methods.map((method) => cluster.check(method))));
    return store.requests - before;
  };
  world.flip('value-c');
  const objects = new Map(bucket.objects);
  expect(await requestsOf('round', 'request', 'request')).toBeLessThan(15);
  expect(await world.check()).toEqual(INTACT);
  expect(bucket.objects).toEqual(objects);
  await world.skip(23 * HOUR);
  expect(await requestsOf('round')).toBe(0);
  await world.skip(2 * HOUR);
  expect(await requestsOf('round')).toBeGreaterThan(0);
});

test('uploads, merges and retention beside slow checks raise no alarm', { timeout: 2 * MINUTE }, async () => {
  const { cluster, run, create, write } = await lakeWorld('objects', 3);
  const retention = { ms: 8 * MINUTE };
  await create('moved', { retention, archive: { to: 'lake', within: 5000, keepLocal: 0 } });
  await create('direct', { retention, engine: 'lake', segment: { ms: 10_000 } });
  cluster.stores.get('lake').weather = { ...NO_FAULTS, delayMs: 150 };
  const checks = [];
  for (let step = 0; step < 300; step++) {
    if (step % 3 === 0) checks.push(cluster.check());
    for (const name of ['moved', 'direct']) await write(name, [`${step}`]);
    await run(sleep(cluster, 3000));
  }
  const results = await run(Promise.all(checks));
  expect(results.flatMap(({ topics }) => topics.flatMap(({ missing }) => missing))).toEqual([]);
  expect(new Set(results.map(({ checkedAt }) => checkedAt)).size).toBeGreaterThan(20);
});

test('a slow check answers only the request that follows it', async () => {
  const world = await archivedWorld();
  world.store.weather = { ...NO_FAULTS, delayMs: 6000 };
  expect((await world.check()).error?.message).toContain('still running');
  world.store.weather = NO_FAULTS;
  await world.run(sleep(world.cluster, MINUTE));
  expect(await world.check()).toEqual(INTACT);
  world.lose('value-b');
  expect((await world.check()).topics[0].missing).toHaveLength(1);
});

test('deleted schemas are stored again', async () => {
  const world = await archivedWorld();
  const registry = await world.run(SchemaStore.open(world.cluster));
  const add = { id: 1, guid: '1', type: 'AVRO', schema: '"long"', references: [] };
  await world.run(registry.commit({ head: { lastId: 1 }, add }, registry.revision));
  await world.run(sleep(world.cluster, MINUTE));
  world.lose('\nhead ');
  expect((await world.restore()).cluster.report.schemas).toBeUndefined();
  await world.check();
  expect((await world.restore()).cluster.report.schemas).toBe(1);
});

test('polling does not repeat a check of many write-ahead objects', async () => {
  const world = await archivedWorld({ engine: 'lake' });
  for (let count = 0; count < 260; count++) await world.write('t', ['more']);
  expect(await world.check()).toEqual(INTACT);
  const { requests } = world.store;
  expect((await world.check()).error?.message).toContain('ask again in');
  expect(world.store.requests).toBe(requests);
  await world.run(sleep(world.cluster, 2 * MINUTE));
  expect(await world.check()).toEqual(INTACT);
});

test.each(['c', 'abc'])("the loss of a shard's last write-ahead objects is reported: %s", async (lost) => {
  const world = await archivedWorld({ engine: 'lake' });
  for (const value of lost) world.lose(`value-${value}`);
  const { length: base } = await (await world.restore()).read('t');
  expect((await world.check()).topics).toMatchObject([{ missing: [{ base }] }]);
  expect([base, world.warnings()]).toEqual([3 - lost.length, ['SEGMENT_LOST']]);
});

test('the warning about a lost manifest ends with the next round after its repair', async () => {
  const world = await archivedWorld();
  await world.skip(HOUR);
  HARMS['all are deleted'](world.bucket.objects, world.manifests());
  const warnings = async () => {
    await world.run(world.cluster.check('round'));
    return world.cluster.running[0].storage.services.restoreChecks.warnings();
  };
  expect(await warnings()).toMatchObject([{ code: 'SEGMENT_LOST' }]);
  await world.run(sleep(world.cluster, 2 * MINUTE));
  expect(await warnings()).toEqual([]);
});
