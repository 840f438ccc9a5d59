import { StorageError } from '@robustmq/core';
import { runningOwner } from '@robustmq/core/internal/engine';
import { expect, test } from 'vitest';
import { leaseCodec, NEW_LEASE } from '../../src/guard/lease/generation.ts';
import { copyOf, openWorld, STORE_KINDS } from './world.ts';

const REFUSED = 'INSTANCE_CHANGED';

async function work({ clock }, nodes, polls) {
  for (let poll = 0; poll < polls; poll++) {
    for (const node of nodes) expect(await node.change()).toBe('done');
    await clock.advance(10_000);
  }
}

test('a busy owner writes no key twice, and leaves few', async () => {
  const world = openWorld();
  await work(world, [await world.start(world.meta)], 100);
  const kept = [...world.store.values.keys()];
  expect(kept.map((name) => world.versions.get(name))).toEqual(kept.map(() => 1));
  expect(Math.max(...world.versions.values()), 'a put and a deletion').toBe(2);
  expect(kept.length).toBeLessThan(20);
});

test('twelve nodes start at the same moment on a write-once store', async () => {
  const world = openWorld(1, 50, STORE_KINDS['write-once']);
  const nodes = await Promise.all(Array.from({ length: 12 }, (_, at) => world.start(world.meta, { node: at + 1 })));
  expect(new Set(await Promise.all(nodes.map((node) => node.change())))).toEqual(new Set(['done']));
  await work(world, nodes, 2);
  expect(nodes.flatMap(({ leases }) => leases.warnings())).toEqual([]);
});

test('a write-once store that has only the plain names is used again, and refuses a backup', async () => {
  const world = openWorld(1, 0, STORE_KINDS['write-once']);
  const backup = await copyOf(world.meta);
  const generation = { number: 1, token: 'a', at: 0, by: 'node 1 on one', pollMs: 10_000, isReleased: true };
  world.store.values.set('generation', Buffer.from(JSON.stringify(generation))).set('claim', Buffer.from('b'));
  const row = { ...NEW_LEASE, number: 1, tokens: ['a'], holders: [{ node: 1, place: 'here', state: 'stopped' }] };
  await world.meta.commit({ id: 'a', puts: [{ key: 'cluster/stores/store', value: leaseCodec.encode(row) }] });
  expect(await (await world.start(backup)).change()).toBe(REFUSED);
  expect(await (await world.start(world.meta)).change(0)).toBe('done');
});

test('a takeover shuts out the original', async () => {
  const world = openWorld();
  const owner = await world.start(world.meta);
  await work(world, [owner], 1);
  const backup = await copyOf(world.meta);
  await work(world, [owner], 30);
  await owner.stop();
  const taker = await world.start(backup, { takeOverBefore: world.clock.wall() + 1 });
  expect(await taker.change()).toBe('done');
  expect(await (await world.start(world.meta, owner)).change()).toBe(REFUSED);
});

test.each(['ordinary', 'write-once'])(
  'a process without Meta finds the running owner of a store that is %s',
  async (kind) => {
    const world = openWorld(1, 0, STORE_KINDS[kind]);
    const owner = await world.start(world.meta);
    await work(world, [owner], 30);
    await world.clock.advance(60_000);
    const ask = async () => {
      const answer = runningOwner((await world.start(world.meta)).store, world);
      expect(await world.outcome(answer)).toBe('done');
      return await answer;
    };
    expect(await ask()).toBe('node 1 on one');
    owner.kill();
    expect(await ask()).toBeUndefined();
  },
);

test('an owner that was paused before a write does not return after the store was taken', async () => {
  const world = openWorld(1, 0, STORE_KINDS['limited to three versions']);
  const { start, store, meta, clock, versions } = world;
  const owner = await start(meta);
  await work(world, [owner], 2);
  versions.set('generation', 3).set('claim', 3);
  const paused = Promise.withResolvers();
  store.before = (kind) => kind === 'put' && paused.promise;
  await work(world, [owner], 1);
  store.before = () => {};
  const other = await start(await copyOf(meta));
  await work(world, [other], 20);
  paused.resolve();
  await clock.advance(20_000);
  expect([await owner.change(), await other.change()]).toEqual([REFUSED, 'done']);
});

test('a lease that cannot be written is a warning from the first failure until the next success', async () => {
  const world = openWorld();
  const owner = await world.start(world.meta);
  await work(world, [owner], 2);
  world.store.before = (kind) => kind === 'put' && Promise.reject(new StorageError('STORE_DENIED', 'no more'));
  await work(world, [owner], 1);
  expect(owner.leases.warnings()).toEqual([
    { code: 'LEASE_FAILING', where: 'store', detail: expect.stringContaining('no more') },
  ]);
  world.store.before = () => {};
  await world.clock.advance(10_000);
  expect(owner.leases.warnings()).toEqual([]);
});
