import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test, vi } from 'vitest';
import { batchAt, CREATE, dataKeys, drive, type Link, maintain, openOn } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const direct: Link = (call) => call();

async function start(shared = true) {
  const world = { clock: new VirtualClock(), random: new SeededRandom(1), shared };
  const store = new MemoryStore();
  const network = { link: direct };
  const instance = await openOn(store, (call, method) => network.link(call, method), world);
  return { world, clock: world.clock, store, network, instance, engine: instance.engine };
}

describe.each([false, true])('shared: %s', (shared) => {
  test('the appends of many segments take one call, with two rows per segment', async () => {
    const { engine, store } = await start(shared);
    const writers = await Promise.all(['a', 'b', 'c'].map((id) => engine.create(id, CREATE)));
    const append = (bases: number[]) =>
      Promise.all(bases.flatMap((base) => writers.map((writer) => writer.append([batchAt(base)], { base }))));
    await append([0]);
    const [batch, get] = [vi.spyOn(store, 'batch'), vi.spyOn(store, 'get')];
    await append([1, 2, 3, 4]);
    expect(batch.mock.calls.map(([changes]) => changes.length)).toEqual([7]);
    expect(get).not.toHaveBeenCalled();
  });

  test.each<[string, Link]>([
    ['is down', () => Promise.reject(new Error('refused'))],
    ['hangs', (call) => new Promise((resolve) => held.push(() => resolve(call())))],
  ])('a store that %s is reported, and is healthy again without traffic', async (how, link) => {
    const { engine, instance, network, clock } = await start(shared);
    const writer = await engine.create('a', CREATE);
    await writer.append([batchAt(0)], { base: 0 });
    network.link = link;
    const reused = batchAt(1);
    await expect(drive(clock, writer.append([reused], { base: 1 }))).rejects.toMatchObject({ outcome: 'unknown' });
    reused.fill(0);
    await clock.advance(5000);
    expect(instance.health.status).toBe('failed');
    network.link = direct;
    for (const release of held.splice(0)) release();
    await clock.advance(5000);
    expect([instance.health.status, clock.pending]).toEqual(['ok', 0]);
    const { end } = await engine.recover('a', { epoch: 2 });
    expect(end).toBe(how === 'hangs' ? 2 : 1);
    expect((await (await engine.openReader('a')).read(0, { maxBytes: 1000 })).next).toBe(end);
  });
  const held: (() => void)[] = [];

  test('a late batch does not move a recovered end', async () => {
    const { engine, network, clock } = await start(shared);
    const writer = await engine.create('a', CREATE);
    await writer.append([batchAt(0)], { base: 0 });
    network.link = (call) => sleep({ clock }, 10_000).then(call);
    await expect(drive(clock, writer.append([batchAt(1)], { base: 1 }))).rejects.toMatchObject({ code: 'TIMEOUT' });
    network.link = direct;
    const early = await drive(clock, engine.recover('a', { epoch: 2 })).catch(({ code }) => code);
    await clock.advance(20_000);
    expect([early, await engine.recover('a', { epoch: 2 })]).toEqual(
      shared ? [{ end: 1 }, { end: 1 }] : ['TIMEOUT', { end: 2 }],
    );
  });

  test('half a year of daily segments with failing cleanups leaves no rows or timers', async () => {
    const { engine, network, store, clock } = await start(shared);
    for (let day = 0; day < 180; day++) {
      const writer = await engine.create(`day-${day}`, CREATE);
      await writer.append([batchAt(0)], { base: 0 });
      await writer.close();
      if (day % 2 === 0)
        network.link = (call, method) => (method === 'range' ? Promise.reject(new Error('no')) : call());
      await engine.delete(`day-${day}`);
      network.link = direct;
      await maintain(engine);
      expect([dataKeys(store), clock.pending]).toEqual([[], 0]);
      await clock.advance(86_400_000);
    }
  });
});

test('the sparse index finds the first batch at or after each time', async () => {
  const { engine, world } = await start();
  const writer = await engine.create('a', CREATE);
  const times = Array.from({ length: 60 }, (_, at) => at + Math.floor(world.random.next() * 20));
  await writer.append(
    times.map((time, at) => batchAt(at, 'x'.repeat(30_000), time)),
    { base: 0 },
  );
  for (let time = 0; time < 82; time++)
    expect((await writer.offsetForTimestamp(time)) ?? -1).toBe(times.findIndex((each) => each >= time));
});

test('reads and cleanup ask for few rows if some are large', async () => {
  const { engine, store } = await start();
  const writer = await engine.create('a', CREATE);
  for (let base = 0; base < 100; base++)
    await writer.append([batchAt(base, 'x'.repeat(base === 50 ? 4_000_000 : 1))], { base });
  const range = vi.spyOn(store, 'range');
  expect((await writer.read(0, { maxBytes: 5_000_000 })).next).toBe(100);
  await engine.delete('a');
  const limits = range.mock.calls.flatMap(([{ gte, limit }]) => (gte.toString().startsWith('b') ? limit : []));
  expect(Math.max(...limits)).toBe(9);
});

test('a distant node fences a busy writer, whose other segment continues', async () => {
  const { engine, store, network, clock, world } = await start();
  const distant = await drive(
    clock,
    openOn(store, (call) => sleep({ clock }, 30).then(call), { ...world, node: 2 }),
  );
  const [kept, taken] = await Promise.all([engine.create('kept', CREATE), engine.create('taken', CREATE)]);
  await taken.append([batchAt(0)], { base: 0 });
  network.link = (call) => sleep({ clock }, 2).then(call);
  let isRecovered = false;
  const recovery = distant.engine.recover('taken', { epoch: 2 }).finally(() => {
    isRecovered = true;
  });
  const keepBusy = async (): Promise<void> => {
    for (let base = 0; !isRecovered; base++) await kept.append([batchAt(base)], { base });
  };
  expect(await drive(clock, Promise.all([recovery, keepBusy()]))).toEqual([{ end: 1 }, undefined]);
  await expect(drive(clock, taken.append([batchAt(1)], { base: 1 }))).rejects.toMatchObject({ code: 'FENCED' });
});

test("another node's copy is removed only once that node is gone, and is then never published", async () => {
  const { engine, store, world } = await start();
  let isGone = false;
  const other = await openOn(store, direct, { ...world, node: 2, isGone: async () => isGone });
  const rows: number[] = [];
  async function* batches(): AsyncGenerator<Uint8Array> {
    yield batchAt(0);
    for (isGone of [false, true]) {
      await maintain(other.engine);
      rows.push(dataKeys(store).length);
    }
    yield batchAt(1);
  }
  await expect(engine.ingest('a', { ...CREATE, end: 2, uid: 'one' }, batches())).rejects.toMatchObject({
    code: 'FENCED',
  });
  expect([...rows, dataKeys(store).length]).toEqual([2, 0, 0]);
});

test('a shared store that has lost an acknowledged append fails the writer', async () => {
  const { engine, store } = await start();
  const writer = await engine.create('a', CREATE);
  const backup = [...store.entries];
  await writer.append([batchAt(0)], { base: 0 });
  store.entries.splice(0, store.entries.length, ...backup);
  await expect(writer.append([batchAt(1)], { base: 1 })).rejects.toThrow('lost acknowledged appends');
});

test('a full store refuses data, still seals, and recovers its health without traffic', async () => {
  const { engine, instance, store, clock } = await start();
  const [first, second] = await Promise.all([engine.create('a', CREATE), engine.create('b', CREATE)]);
  store.isFull = true;
  await expect(first.append([batchAt(0)], { base: 0 })).rejects.toMatchObject({ code: 'DISK_FULL' });
  expect([await second.seal(), instance.health.status]).toEqual([{ end: 0 }, 'full']);
  store.isFull = false;
  await clock.advance(2000);
  expect(instance.health.status).toBe('ok');
  expect(await first.append([batchAt(0)], { base: 0 })).toEqual({ next: 1 });
});

test('an idle instance notices during maintenance that its shared store is down', async () => {
  const { engine, instance, network, clock } = await start();
  network.link = () => Promise.reject(new Error('refused'));
  await expect(maintain(engine)).rejects.toThrow('refused');
  await clock.advance(5000);
  expect(instance.health.status).toBe('failed');
  network.link = direct;
  await clock.advance(5000);
  expect([instance.health.status, clock.pending]).toEqual(['ok', 0]);
});
