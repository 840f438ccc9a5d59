/** A shared store fails over to a replica that lacks the newest appends. */
import { initCluster } from '@robustmq/core/internal/cluster';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { Process } from '../../../core/test/sim/process.ts';
import { batch, openNode, readAll, shardOf } from '../../../core/test/storage/harness.ts';
import { drive, openOn } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const CORRUPT = { code: 'CORRUPT' };
const STOPS = ['a clean stop', 'a kill'] as const;

/** The topic has acknowledged `a` to `d`, and the store has only the first `kept` of them. */
async function afterLoss({ kept = 2, durability = 'fsync', nodes = 1, isShared = false } = {}) {
  const [clock, store, meta, random] = [new VirtualClock(), new MemoryStore(), new MemoryMeta(), new SeededRandom(1)];
  const run = (work) => drive(clock, work);
  const running = new Map();
  const start = async (nodeId: number) => {
    const process = new Process();
    const world = { clock: process.clock(clock, 0), random, meta };
    const instance = await run(openOn(store, (call) => call(), { ...world, node: nodeId, durability }));
    const engines = new Map([['test', instance]]);
    const peers = (other) => running.get(other)?.storage;
    const { storage } = await run(openNode({ ...world, nodeId, engines, peers, defaults: { engine: 'test' } }));
    running.set(nodeId, { storage, process });
  };
  if (nodes > 1) await initCluster(meta, { id: 'test', founder: 1, random });
  for (let id = 1; id <= nodes; id++) await start(id);
  await clock.advance(2000);
  await run(running.get(1).storage.createTopic('t'));
  await clock.advance(2000);
  const owner = (): number => {
    const [{ storage }] = running.values();
    return storage.ownerOf(storage.topic('t'), 0).node;
  };
  const storage = () => running.get(owner()).storage;
  if (isShared) await run(storage().createTopic('other'));
  const write = async (value: string, name = 't') =>
    (await run((await shardOf(storage(), name)).append([batch([value])]))).base;
  const copy = () => store.entries.map(([key, value]) => [key, value]);
  const putBack = (entries) => store.entries.splice(0, store.entries.length, ...entries);
  let replica = copy();
  for (const value of 'abcd') if ((await write(value)) === kept - 1) replica = copy();
  if (isShared) await write('x', 'other');
  const primary = putBack(replica);
  return {
    write,
    storage,
    read: async () => await run(readAll(await shardOf(storage(), 't'))),
    acceptLosses: (name = 't') => run(storage().acceptLosses(name)),
    restorePrimary: () => putBack(primary),
    /** @returns a function that takes the store back to this moment */
    replica(entries = copy()) {
      return () => putBack(entries);
    },
    /** In a cluster, another node takes over. */
    async restart(how: (typeof STOPS)[number]) {
      const id = owner();
      await clock.advance(1000);
      if (how === 'a clean stop')
        await run(
          storage()
            .drain()
            .then(() => storage().close()),
        );
      running.get(id).process.kill();
      running.delete(id);
      if (nodes === 1) await start(id);
      await clock.advance(60_000);
    },
  };
}

async function expectLossUntilAccepted(world, left = ['0:a', '1:b']): Promise<void> {
  await expect(world.write('f')).rejects.toMatchObject({ hint: expect.stringContaining('--accept-loss') });
  expect(world.storage().status().problems).toMatchObject([{ where: 't/0' }]);
  await world.acceptLosses();
  const base = await world.write('g');
  expect(base).toBeGreaterThanOrEqual(4);
  expect([await world.read(), world.storage().status().problems]).toEqual([[...left, `${base}:g`], []]);
}

test('accepting a loss in the running process does not reuse its offsets', async () => {
  const world = await afterLoss();
  await expect(world.write('e')).rejects.toMatchObject(CORRUPT);
  await expectLossUntilAccepted(world);
});

test.each([
  [2, ['0:a', '1:b']],
  [0, []],
])('accepting a loss that nothing has found yet gives up the offsets from %i on', async (kept, left) => {
  const world = await afterLoss({ kept });
  expect(await world.acceptLosses()).toMatchObject([{ base: kept }]);
  await world.restart('a kill');
  const base = await world.write('e');
  expect(base).toBeGreaterThanOrEqual(4);
  expect([await world.read(), world.storage().status().problems]).toEqual([[...left, `${base}:e`], []]);
});

test.each(STOPS.flatMap((how) => [1, 3].map((nodes) => [how, nodes] as const)))(
  'a loss that a write has found outlasts %s, with %i nodes',
  async (how, nodes) => {
    const world = await afterLoss({ nodes });
    await expect(world.write('e')).rejects.toMatchObject(CORRUPT);
    await world.restart(how);
    await world.restart(how);
    await expectLossUntilAccepted(world);
  },
);

test('a loss that only a read has found outlasts a kill', async () => {
  const world = await afterLoss();
  await expect(world.read()).rejects.toMatchObject(CORRUPT);
  await world.restart('a kill');
  await expectLossUntilAccepted(world);
});

test('a loss that another topic of the store has found outlasts a kill', async () => {
  const world = await afterLoss({ isShared: true });
  await expect(world.write('y', 'other')).rejects.toThrow();
  await world.restart('a kill');
  await expect(world.write('f')).rejects.toMatchObject(CORRUPT);
  expect(await world.acceptLosses()).toMatchObject([{ base: 2 }]);
  expect(await world.write('g')).toBeGreaterThanOrEqual(4);
});

test('a second loss in the same process is remembered too', async () => {
  const world = await afterLoss({ kept: 4, isShared: true });
  await expect(world.write('y', 'other')).rejects.toThrow();
  await world.acceptLosses('other');
  const goBack = world.replica();
  expect(await world.write('e')).toBe(4);
  await world.write('z', 'other');
  goBack();
  await expect(world.write('z', 'other')).rejects.toThrow();
  await world.restart('a kill');
  await expect(world.write('f')).rejects.toMatchObject(CORRUPT);
});

test('a loss that only the stop has found outlasts it', async () => {
  const world = await afterLoss();
  await world.restart('a clean stop');
  await expectLossUntilAccepted(world);
});

test('the loss of a whole segment outlasts a kill', async () => {
  const world = await afterLoss({ kept: 0 });
  await expect(world.write('e')).rejects.toThrow();
  await world.restart('a kill');
  await expectLossUntilAccepted(world, []);
});

test('the topic continues without a gap if the store gets its records back', async () => {
  const world = await afterLoss();
  await expect(world.write('e')).rejects.toMatchObject(CORRUPT);
  world.restorePrimary();
  await world.restart('a kill');
  expect([await world.write('f'), await world.read()]).toEqual([4, ['0:a', '1:b', '2:c', '3:d', '4:f']]);
});

test('a store that is not durable leaves a gap at the next start, without an operator', async () => {
  const world = await afterLoss({ durability: 'none' });
  await expect(world.write('e')).rejects.toMatchObject(CORRUPT);
  await world.restart('a kill');
  expect(await world.write('f')).toBeGreaterThanOrEqual(4);
});
