import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { segmentCodec, segmentKey } from '../../../core/src/chain/chain.ts';
import { batchAt, CREATE, drive, type Link, openOn } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const direct: Link = (call) => call();
const down: Link = () => Promise.reject(new Error('refused'));
const hanging: Link = () => new Promise(() => {});
const ALL = { prefix: '', limit: 10 };
const CHANGED = { code: 'INSTANCE_CHANGED' };

/** A store that holds the segment `a`. */
async function used(durability: 'fsync' | 'none' = 'fsync') {
  const [clock, store, network] = [new VirtualClock(), new MemoryStore(), { link: direct }];
  const world = { clock, random: new SeededRandom(1), meta: new MemoryMeta(), durability };
  const link: Link = (call, method) => network.link(call, method);
  const start = (through: Link, options = {}) => {
    network.link = through;
    return drive(clock, openOn(store, link, { ...world, connect: () => link(async () => {}, 'get'), ...options }));
  };
  const first = (await start(direct)).engine;
  await (await first.create('a', CREATE)).append([batchAt(0)], { base: 0 });
  return { clock, store, network, world, start, first };
}

/** Makes the segment part of a topic. */
function addToChain(meta: MemoryMeta): Promise<unknown> {
  const numbers = { seq: 1, base: 0, end: 1, epoch: 1, bytes: 0, minTs: 0, maxTs: 0, appendMaxTs: 0, crc: 0 };
  const value = segmentCodec.encode({ ...numbers, id: 'a', instance: 'test', incarnation: '', state: 'SEALED' });
  return meta.commit({ id: 'chain', puts: [{ key: segmentKey('topic', 0, 1), value }] });
}

test.each<[string, Link, string]>([
  ['is down', down, 'refused'],
  ['hangs', hanging, 'not answered'],
  ['refuses the fence', (call, method) => (method === 'batch' ? down(call, method) : call()), 'refused'],
])('an instance opens while its store %s, and connects without traffic', async (_, link, why) => {
  const { clock, network, start, first } = await used();
  const began = clock.monotonic();
  const instance = await start(link, { config: { requestTimeoutMs: 60_000 } });
  const { engine } = instance;
  expect(clock.monotonic() - began).toBeLessThanOrEqual(5000);
  expect(engine.incarnation).toBe(first.incarnation);
  expect(instance.health).toEqual({ status: 'failed', detail: expect.stringContaining(why) });
  await clock.advance(70_000);
  for (const call of [() => engine.list(ALL), () => engine.openReader('a'), () => engine.create('b', CREATE)])
    await expect(call()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE', retryable: true, outcome: 'none' });
  network.link = direct;
  await clock.advance(70_000);
  expect([instance.health.status, clock.pending]).toEqual(['ok', 0]);
  expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 1 });
});

test("the cluster's first open fails with the store's error", async () => {
  const { start } = await used();
  await expect(start(down, { meta: new MemoryMeta() })).rejects.toThrow('refused');
});

test.each(['wiped', 'different'])('a %s store fails only its instance, before and after the start', async (kind) => {
  const { clock, store, start, first, world } = await used();
  await addToChain(world.meta);
  const original = store.entries.splice(0);
  if (kind === 'different') await start(direct, { meta: new MemoryMeta() });
  const batch = vi.spyOn(store, 'batch');
  const late = await start(down);
  const early = await start(direct);
  expect(early.health).toEqual({ status: 'failed', detail: expect.stringContaining('emptied or replaced') });
  await clock.advance(3000);
  for (const engine of [first, early.engine, late.engine]) {
    await expect(engine.list(ALL)).rejects.toMatchObject(CHANGED);
    await expect(engine.openReader('b')).rejects.toMatchObject(CHANGED);
  }
  await expect(late.engine.create('b', CREATE)).rejects.toMatchObject(CHANGED);
  expect([late.health.status, batch.mock.calls]).toEqual(['failed', []]);
  store.entries.splice(0, store.entries.length, ...original);
  await clock.advance(3000);
  expect(await late.engine.list(ALL)).toEqual(['a']);
});

test('a standalone node uses an empty store as a new one if no topic has a segment there', async () => {
  const { store, start, first } = await used();
  store.entries.length = 0;
  expect((await start(direct, { nodes: {} })).health.status).toBe('failed');
  expect(store.entries).toEqual([]);
  const { engine, health } = await start(direct);
  await engine.create('b', CREATE);
  expect([engine.incarnation, health.status, await engine.list(ALL)]).toEqual([first.incarnation, 'ok', ['b']]);
});

test('a store with a damaged identity fails only its instance', async () => {
  const { store, start } = await used();
  await store.batch([{ type: 'put', key: Buffer.from('m'), value: Buffer.from('garbage') }]);
  expect((await start(direct)).health).toEqual({ status: 'failed', detail: expect.stringContaining('CORRUPT') });
});

test('a wiped store that is not durable gets a new incarnation', async () => {
  const { store, start, first } = await used('none');
  store.entries.length = 0;
  const { incarnation } = (await start(direct)).engine;
  expect(incarnation).not.toBe(first.incarnation);
  expect((await start(down)).engine.incarnation).toBe(incarnation);
});

test('a late connection fences the previous process', async () => {
  const { clock, network, start, first } = await used();
  network.link = (call, method) => (method === 'batch' ? sleep({ clock }, 10_000).then(call) : call());
  await expect(drive(clock, first.create('late', CREATE))).rejects.toMatchObject({ code: 'TIMEOUT' });
  await first.close();
  const { engine } = await start(down);
  network.link = direct;
  await clock.advance(20_000);
  expect(await engine.list(ALL)).toEqual(['a']);
});

test.each([500, 1010])('closing after %i ms of connecting leaves no timer or open store', async (ms) => {
  const { clock, store, network, start } = await used();
  const instance = await start(down);
  const [batch, close] = [vi.spyOn(store, 'batch'), vi.spyOn(store, 'close')];
  network.link = (call) => sleep({ clock }, 50).then(call);
  await clock.advance(ms);
  await instance.close();
  await clock.advance(100);
  expect([clock.pending, batch.mock.calls.length, close.mock.calls.length]).toEqual([0, 0, ms > 1000 ? 1 : 0]);
});
