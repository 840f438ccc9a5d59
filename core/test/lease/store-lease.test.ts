import { StorageError } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { copyOf, openWorld } from './world.ts';

const REFUSED = 'INSTANCE_CHANGED';
const fail = () => Promise.reject(new StorageError('STORE_UNAVAILABLE', 'down'));

/** An owner that has been idle since the copy, so that their metadata is the same. */
async function withCopy() {
  const world = openWorld();
  const owner = await world.start(world.meta);
  await owner.change();
  await world.clock.advance(60_000);
  return { ...world, owner, copy: await copyOf(world.meta) };
}

test.each([
  ['stop', 'the same', 'done'],
  ['kill', 'the same', 'done'],
  ['stop', 'another', 'done'],
  ['kill', 'another', 'waiting'],
])('a start after a %s on %s machine is at first %s, and needs no person', async (end, machine, first) => {
  const { owner, start, meta } = await withCopy();
  await owner[end]();
  const next = await start(meta, machine === 'another' ? {} : owner);
  expect([await next.change(0), await next.change(25_000)]).toEqual([first, 'done']);
});

test('a node that joins a running cluster does not wait', async () => {
  const { owner, start, meta } = await withCopy();
  expect([await (await start(meta, { node: 2 })).change(0), await owner.change(0)]).toEqual(['done', 'done']);
});

test.each([false, true])('a copy gives way to an idle owner, with takeOverBefore: %s', async (isSet) => {
  const { owner, start, copy, clock } = await withCopy();
  const takeOverBefore = isSet ? clock.wall() + 50_000 : undefined;
  // the second attempt is already behind
  for (const _ of [1, 2]) expect(await (await start(copy, { takeOverBefore })).change()).toBe(REFUSED);
  expect(await owner.change(0)).toBe('done');
});

test('an outage of the store does not count as silence of the owner', async () => {
  const { owner, start, copy, store, clock } = await withCopy();
  const other = await start(copy);
  await other.change(0);
  store.before = fail;
  await clock.advance(3_600_000);
  store.before = () => {};
  expect([await other.change(), await owner.change()]).toEqual([REFUSED, 'done']);
});

test('the owner of a full store can still delete', async () => {
  const { owner, store, clock, start, meta } = await withCopy();
  store.before = (kind) => kind === 'put' && fail();
  await owner.change();
  await clock.advance(3_600_000);
  expect(await owner.change(0)).toBe('done');
  owner.kill();
  store.before = () => {};
  expect(await (await start(meta, owner)).change(0)).toBe('done');
});

test('an owner that was cut off while a copy took its place changes nothing more', async () => {
  const { owner, start, copy, store, clock } = await withCopy();
  const paused = Promise.withResolvers();
  store.before = () => paused.promise;
  await clock.advance(10_000);
  store.before = () => {};
  const other = await start(copy);
  expect(await other.change()).toBe('done');
  paused.resolve();
  expect([await owner.change(), await other.change()]).toEqual([REFUSED, 'done']);
});

test('one node finishes a takeover, also after a crash, and its setting takes nothing over later', async () => {
  const { owner, start, copy, meta, clock, outcome } = await withCopy();
  await owner.stop();
  await clock.advance(1000);
  const takeOverBefore = clock.wall();
  const first = await start(copy, { takeOverBefore });
  expect(await first.change(0)).toBe('done');
  first.kill();
  expect(await (await start(copy, first)).change()).toBe(REFUSED);

  const nodes = [await start(copy, { ...first, takeOverBefore }), await start(copy, { node: 2, takeOverBefore })];
  for (const node of nodes) await node.change();
  const resumed = Promise.withResolvers();
  const resume = vi.fn(() => resumed.promise);
  const finished = nodes.map(({ leases }) => leases.finishTakeOver(resume));
  expect(await outcome(Promise.race(finished))).toBe('waiting');
  resumed.resolve();
  expect([await outcome(Promise.all(finished)), resume.mock.calls.length]).toEqual(['done', 1]);
  for (const node of nodes) await node.stop();
  expect(await (await start(meta, { ...owner, takeOverBefore })).change()).toBe(REFUSED);
  expect(await (await start(copy)).change(0)).toBe('done');
});

test('an idle owner reads both kinds of claim every 10 s, and writes nothing', async () => {
  const { store, clock } = await withCopy();
  Object.assign(store, { gets: 0, puts: 0 });
  await clock.advance(3_600_000);
  expect(store).toMatchObject({ gets: 720, puts: 0 });
});

test.each([
  ['deleted', 'running', REFUSED],
  ['damaged', 'running', REFUSED],
  ['damaged', 'stopped', REFUSED],
  ['deleted', 'stopped', 'done'],
])('with the generation %s and the original %s, a backup gets %s', async (what, state, expected) => {
  const { owner, start, meta, store } = await withCopy();
  await owner.stop();
  const backup = await copyOf(meta);
  const original = await start(meta, owner);
  await original.change();
  if (state === 'stopped') await original.stop();
  for (const name of store.values.keys())
    if (name.startsWith('generation')) store.values.set(name, what === 'damaged' ? Buffer.from('{') : undefined);
  expect(await (await start(backup)).change()).toBe(expected);
  if (expected === REFUSED) expect(await (await start(meta, original)).change()).toBe('done');
});

test('an unreadable generation can be taken over, and an idle owner renews one that goes offline', async () => {
  const { owner, start, meta, store, clock } = await withCopy();
  const freeze = () => {
    for (const name of store.values.keys()) store.values.set(name, Buffer.alloc(0));
  };
  for (const _ of [1, 2]) {
    freeze();
    await clock.advance(60_000);
    const renewed = [...store.values.keys()].filter((name) => store.values.get(name).length > 0);
    expect(renewed).toEqual(['claim', 'generation', expect.stringMatching(/^generation-/)]);
  }
  await owner.stop();
  freeze();
  expect(await (await start(meta, { takeOverBefore: clock.wall() + 1 })).change()).toBe('done');
});

test('a copy that one store refuses does not take an idle one from a crashed owner', async () => {
  const { owner, start, copy, meta, outcome } = await withCopy();
  const values = new Map();
  const busy = { id: 'busy', get: async (name) => values.get(name), put: async (name, one) => values.set(name, one) };
  const useBusy = async ({ leases }) => outcome((await leases.open(busy)).confirm());
  await useBusy(owner);
  owner.kill();
  const other = await start(copy);
  expect([await other.change(0), await useBusy(other), await other.change()]).toEqual(['waiting', REFUSED, REFUSED]);
  expect(await (await start(meta, owner)).change(0)).toBe('done');
});

test('an old takeover setting does not make a start wait for the store', async () => {
  const { owner, start, meta, store, clock, outcome } = await withCopy();
  await owner.stop();
  store.before = fail;
  const { leases } = await start(meta, { takeOverBefore: clock.wall() - 1000 });
  expect(await outcome(leases.finishTakeOver(fail), 0)).toBe('done');
});

test('a time in the future takes nothing over', async () => {
  const { owner, start, copy, clock } = await withCopy();
  await owner.stop();
  expect(await (await start(copy, { takeOverBefore: clock.wall() + 3_600_000 })).change()).toBe(REFUSED);
});

test.each(['stop', 'kill'])('after a %s, the owner may delete from a full store, and a copy may not', async (end) => {
  const { owner, store, start, meta, clock } = await withCopy();
  await owner[end]();
  store.before = (kind) => kind === 'put' && Promise.reject(new StorageError('DISK_FULL', 'full'));
  const other = await start(await copyOf(meta));
  expect([await other.change(), await other.change()]).toEqual(['DISK_FULL', 'DISK_FULL']);
  const restarted = await start(meta, owner);
  expect(await restarted.change(0)).toBe('done');
  await clock.advance(61_000);
  store.before = () => {};
  expect([await other.change(), await restarted.change()]).toEqual([REFUSED, 'done']);
});
