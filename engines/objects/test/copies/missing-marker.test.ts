import { describe, expect, test } from 'vitest';
import { isEmptied } from '../../../../core/src/shard/environment.ts';
import { errorResponse } from '../support/bucket.ts';
import { lakeWorld } from '../year/lake-world.ts';
import { MINUTE } from '../year/skipping-clock.ts';
import { Installation, statusOf } from './installation.ts';

const AT_RISK = { code: 'STORE_AT_RISK', where: 'lake' };
const CHANGED = { code: 'ENGINE_UNHEALTHY', where: 'lake', detail: expect.stringContaining('INSTANCE_CHANGED') };

/** The topic `local` is on another engine. */
async function worldWith(kind: string, { isLakeUsed = true, size = 1 } = {}) {
  const world = await lakeWorld(kind, size);
  await world.create('local', {});
  if (isLakeUsed) await world.create('t', { engine: 'lake' });
  await world.skip(MINUTE);
  const { objects } = world.bucket;
  const markers = () => [...objects.keys()].filter((key) => key.includes('/medium'));
  return {
    ...world,
    markers,
    local: await world.write('local', ['a']),
    stored: isLakeUsed ? await world.write('t', ['b', 'c']) : [],
    status: () => statusOf(world.storage()),
    expireMarker: () => markers().map((key) => objects.delete(key)),
    /** @returns a function that puts the objects back */
    empty() {
      const before = new Map(objects);
      objects.clear();
      return () => [...before].map(([key, object]) => objects.set(key, object));
    },
  };
}

function denyListing(bucket) {
  const get = bucket.get.bind(bucket);
  const deny = () => {
    throw errorResponse('denied', 'AccessDenied', 403);
  };
  Object.assign(bucket, { list: deny, get: (key) => (bucket.objects.has(key) ? get(key) : deny()) });
}

describe.each(['objects', 'files'])('on a store of %s', (kind) => {
  test.each([
    ['without segments', false, 'a restart'],
    ['without segments', false, 'five idle minutes'],
    ['with segments', true, 'a restart'],
    ['with segments', true, 'five idle minutes'],
  ])('an expired marker is written again, %s (%s), after %s', async (_, isLakeUsed, after) => {
    const world = await worldWith(kind, { isLakeUsed });
    const [marker] = world.markers();
    world.expireMarker();
    await (after === 'a restart' ? world.restart() : world.skip(7 * MINUTE));
    expect(world.status()).toMatchObject({ problems: [], warnings: [AT_RISK] });
    expect([world.markers()[0], await world.read('local')]).toEqual([marker, world.local]);
    if (!isLakeUsed) await world.create('t', { engine: 'lake' });
    const more = await world.write('t', ['d']);
    expect(await world.read('t')).toEqual([...world.stored, ...more]);
    await world.skip(25 * 60 * MINUTE);
    expect(world.status().warnings).toEqual([]);
    await world.restart();
    expect([world.status().warnings, world.markers().length]).toEqual([[], 2]);
    world.cluster.kill();
  });

  test('an empty store stops only its own topics, stays empty, and is used again when its objects return', async () => {
    const world = await worldWith(kind);
    const putBack = world.empty();
    await world.restart();
    expect(world.status().problems).toContainEqual(CHANGED);
    await expect(world.write('t', ['x'])).rejects.toThrow();
    const local = [...world.local, ...(await world.write('local', ['y']))];
    await world.skip(10 * MINUTE);
    expect([await world.read('local'), world.bucket.objects.size]).toEqual([local, 0]);
    putBack();
    await world.skip(2 * MINUTE);
    expect(world.status().problems).toEqual([]);
    const more = await world.write('t', ['d']);
    expect(await world.read('t')).toEqual([...world.stored, ...more]);
    world.cluster.kill();
  });

  test('an empty store is used again once the loss is accepted, without reusing offsets', async () => {
    const world = await worldWith(kind);
    world.empty();
    await world.restart();
    await world.recover('t');
    await world.skip(2 * MINUTE);
    expect(world.status()).toMatchObject({
      problems: [],
      warnings: expect.arrayContaining([expect.objectContaining(AT_RISK)]),
    });
    const more = await world.write('t', ['d']);
    expect(Number.parseInt(more[0], 10)).toBeGreaterThanOrEqual(2);
    expect(await world.read('t')).toEqual(more);
    world.cluster.kill();
  });
});

test.each([
  ['has its own copy', 60 * MINUTE, ['0:a']],
  ['has no other copy', 0, []],
])('an emptied archive is used again once the loss is accepted, if the topic %s', async (_, keepLocal, left) => {
  const world = await worldWith('objects', { isLakeUsed: false });
  await world.create('t', { archive: { to: 'lake', within: MINUTE, keepLocal } });
  await world.write('t', ['a']);
  await world.skip(8 * MINUTE);
  world.empty();
  await world.restart();
  await world.recover('t');
  const told = [...left, ...(await world.write('t', ['b']))];
  await world.skip(8 * MINUTE);
  expect([await world.read('t'), await (await world.restore()).read('t')]).toEqual([told, told]);
  world.cluster.kill();
});

test.each([false, true])(
  'without the right to list, an expired marker is written again (used: %s)',
  async (isLakeUsed) => {
    const world = await worldWith('objects', { isLakeUsed });
    denyListing(world.bucket);
    world.expireMarker();
    await world.restart();
    await world.skip(MINUTE);
    expect(world.status()).toMatchObject({ problems: [], warnings: [AT_RISK] });
    if (!isLakeUsed) await world.create('t', { engine: 'lake' });
    const more = await world.write('t', ['d']);
    expect(await world.read('t')).toEqual([...world.stored, ...more]);
    world.cluster.kill();
  },
);

test.each([true, false])(
  'a replaced cluster stays out after the marker has expired (the owner ran: %s)',
  async (hasRun) => {
    const world = await worldWith('objects');
    const { random, clock, stores } = world.cluster;
    const sites = [world.cluster];
    for (const _ of [1, 2]) {
      await world.skip(5 * MINUTE);
      sites.at(-1).kill();
      sites.push(
        await world.cluster.restored(random, {}, Object.assign(new Installation(random, {}, clock), { stores })),
      );
    }
    await world.skip(MINUTE);
    const owner = sites.pop();
    owner.kill();
    const [, newest] = [...world.bucket.objects.keys()]
      .findLast((key) => key.includes('/lease/'))
      .match(/lease\/(\w+)/);
    if (!hasRun)
      for (const key of world.bucket.objects.keys()) if (key.includes(newest)) world.bucket.objects.delete(key);
    world.expireMarker();
    // without the owner's lease, nothing shows its predecessor that it was replaced
    for (const site of hasRun ? sites : sites.slice(0, 1)) {
      await expect(site.boot()).rejects.toThrow('belongs to another cluster');
      site.kill();
    }
    await owner.boot();
    expect(statusOf(owner.running[0].storage)).toMatchObject({ problems: [], warnings: [AT_RISK] });
    owner.kill();
  },
);

test('without the right to list, a running node replaces its marker each time that it expires', async () => {
  const world = await worldWith('objects');
  denyListing(world.bucket);
  for (const _ of [1, 2]) {
    world.expireMarker();
    await world.skip(7 * MINUTE);
    expect(world.status()).toMatchObject({ problems: [], warnings: [AT_RISK] });
  }
  world.cluster.kill();
});

test('without the right to list, a cluster remembers that it was replaced', async () => {
  const world = await worldWith('objects');
  const { random, clock, stores } = world.cluster;
  world.cluster.kill();
  (await world.cluster.restored(random, {}, Object.assign(new Installation(random, {}, clock), { stores }))).kill();
  denyListing(world.bucket);
  await expect(world.restart()).rejects.toThrow('belongs to another cluster');
  world.expireMarker();
  // the start does not wait for the denied reads
  await world.restart().catch(() => {});
  await world.skip(MINUTE);
  expect(world.bucket.objects.has(`${world.markers()[0]?.split('/')[0]}/medium`)).toBe(false);
  world.cluster.kill();
});

test('a wrong archive is not adopted without an operator, and the right one is used again', async () => {
  const world = await worldWith('objects', { isLakeUsed: false });
  await world.create('t', { archive: { to: 'lake', within: MINUTE, keepLocal: 15 * MINUTE } });
  const told = await world.write('t', ['a']);
  await world.skip(8 * MINUTE);
  const putBack = world.empty();
  await world.restart();
  told.push(...(await world.write('t', ['b'])));
  await world.skip(60 * MINUTE);
  expect(world.bucket.objects.size).toBe(0);
  putBack();
  await world.restart();
  await world.skip(8 * MINUTE);
  expect([await world.read('t'), world.status().problems]).toEqual([told, []]);
  world.cluster.kill();
});

test('an emptied archive is used again once its topics are deleted', async () => {
  const world = await worldWith('objects', { isLakeUsed: false });
  await world.create('t', { archive: { to: 'lake', within: MINUTE } });
  await world.write('t', ['a']);
  await world.skip(8 * MINUTE);
  world.empty();
  await world.restart();
  await world.run(world.storage().deleteTopic('t'));
  await world.skip(8 * MINUTE);
  await world.create('new', { engine: 'lake' });
  expect(await world.write('new', ['d'])).toEqual(['0:d']);
  world.cluster.kill();
});

test('a cluster continues in a new bucket if it had no segments in the old one', async () => {
  const world = await worldWith('objects', { isLakeUsed: false, size: 3 });
  world.empty();
  await world.skip(7 * MINUTE);
  await world.run(world.storage().createTopic('t', { overrides: { engine: 'lake', shards: 3 } }));
  await world.skip(MINUTE);
  for (const index of [0, 1, 2]) expect(await world.write('t', ['d'], index)).toEqual(['0:d']);
  expect(world.cluster.running.flatMap(({ storage }) => storage.status().problems)).toEqual([]);
  world.cluster.kill();
});

test('a copy of a node is refused although the marker has expired', async () => {
  const world = await worldWith('objects');
  const copy = await world.cluster.copy();
  await world.write('t', ['d']);
  await world.skip(MINUTE);
  world.expireMarker();
  await expect(copy.boot()).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
  copy.kill();
  world.cluster.kill();
});

test.each([
  ['was emptied', true, (world) => world.empty()],
  ['was restored into another cluster', false, restoreElsewhere],
  ['has the generation of a copy', false, writeForeignGeneration],
])('a store that %s counts as emptied: %s', async (_, expected, change) => {
  const world = await worldWith('objects');
  await change(world);
  await world.skip(7 * MINUTE);
  const { problems, engines } = world.status();
  expect(problems).toContainEqual(CHANGED);
  expect(isEmptied({ engines: new Map(engines.map((one) => [one.instance, one])) }, 'lake')).toBe(expected);
  world.cluster.kill();
});

async function restoreElsewhere({ cluster }) {
  const { random, clock, stores } = cluster;
  (await cluster.restored(random, {}, Object.assign(new Installation(random, {}, clock), { stores }))).kill();
}

function writeForeignGeneration({ bucket, holding }) {
  for (const [key, object] of holding('"pollMs"')) {
    const generation = { ...JSON.parse(Buffer.from(object.bytes).toString()), number: 1000, token: 'copy' };
    bucket.objects.set(key, { ...object, bytes: Buffer.from(JSON.stringify(generation)) });
  }
}
