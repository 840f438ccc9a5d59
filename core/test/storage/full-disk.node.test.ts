import { StorageError } from '@robustmq/core';
import { ALL_INTERNAL_TOPICS, NAME_INDEX_TOPIC } from '@robustmq/core/internal/broker';
import { expect, onTestFinished, test, vi } from 'vitest';
import { relievePressure } from '../../src/shard/upkeep/pressure.ts';
import { ArchiveWorld, MINUTE } from './archive-world.ts';
import { batch, shardOf } from './harness.ts';

async function open(defaults: Parameters<typeof ArchiveWorld.open>[0]): Promise<ArchiveWorld> {
  const world = await ArchiveWorld.open(defaults);
  onTestFinished(() => world.close());
  return world;
}

test('lowering retention.bytes frees space in a shard that has been idle since startup', async () => {
  const world = await open({});
  await world.fill(0, 3);
  await world.node.storage.drain();
  await world.restart({ maintenanceIntervalMs: 5 });
  await world.node.storage.alterTopic('t', { retention: { bytes: 1 } });
  const stored = () => world.instances.get('hot').engine.list({ prefix: '', limit: 10 });
  await expect.poll(stored, { timeout: 30_000 }).toHaveLength(1);
  expect(await world.read()).toEqual(['2:v2']);
});

test('a full engine drops only its local copies of archived segments', async () => {
  const world = await open({ archive: { to: 'cold', after: 10 * MINUTE, keepLocal: 60 * MINUTE } });
  await world.fill(0, 1);
  world.clock.shift += 11 * MINUTE;
  await world.rounds();
  await world.fill(1, 1);
  expect(await world.chain()).toEqual(['0-1 cold', '1-2 hot', '~0-1 hot']);
  const { log } = await world.shard();
  for (const _round of [1, 2]) await relievePressure({ name: 'hot', health: { status: 'full' } }, [log]);
  expect(await world.chain()).toEqual(['0-1 cold', '1-2 hot']);
  expect(await world.read()).toEqual(['0:v0', '1:v1']);
});

test.each([
  ['keeps the newest retention.bytes of its open segment', {}, true, 7],
  ['is not trimmed while there is space', {}, false, 0],
  ['is not trimmed if it is only compacted', { cleanup: 'compact' }, true, 0],
])('a shard that is beyond retention.bytes %s', async (_, settings, isShort, logStart) => {
  const bytes = batch(['v0']).length;
  const world = await open({ ...settings, retention: { ms: -1, bytes: 2 * bytes + 1 } });
  const shard = await world.shard();
  const values = Array.from({ length: 10 }, (_, i) => `v${i}`);
  for (const value of values) await shard.log.append([batch([value])], {});
  vi.spyOn(shard.log.environment.shortage, 'affects').mockReturnValue(isShort);
  await world.rounds();
  expect(await world.read()).toEqual(values.map((value, i) => `${i}:${value}`).slice(logStart));
  expect(shard.log.rows.map((row) => row.bytes)).toEqual(logStart === 0 ? [] : [3 * bytes]);
});

test('on a full disk a transaction marker uses the reserve, and the records behind it do not', async () => {
  const world = await open({});
  const shard = await world.shard();
  const { engine } = world.instances.get('hot');
  const create = engine.create.bind(engine);
  const full = new StorageError('DISK_FULL', 'no room');
  const spy = vi.spyOn(engine, 'create');
  spy.mockImplementation((id, options) => (options.mayUseReserve ? create(id, options) : Promise.reject(full)));
  await expect(shard.append([batch(['a'])])).rejects.toBe(full);
  const ended = shard.log.endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'abort' });
  await expect(shard.append([batch(['a'])])).rejects.toBe(full);
  await ended;
  spy.mockRestore();
  expect(await shard.append([batch(['a'])])).toMatchObject({ base: 1 });
});

test('a failure to open a segment is logged once, however many appends are refused', async () => {
  const world = await open({});
  const shard = await world.shard();
  const full = new StorageError('DISK_FULL', 'no room', { outcome: 'none' });
  vi.spyOn(world.instances.get('hot').engine, 'create').mockRejectedValue(full);
  const warn = vi.spyOn(shard.log.environment.logger, 'warn');
  onTestFinished(() => warn.mockRestore());
  for (const value of ['a', 'b', 'c']) await expect(shard.append([batch([value])])).rejects.toBe(full);
  expect(warn.mock.calls.map(([, text]) => text)).toEqual(['no segment could be opened']);
});

test('a shard that is first used after the storage has closed refuses appends and opens no segment', async () => {
  const world = await open({});
  const { storage } = world.node;
  const topic = await storage.createTopic('late');
  const create = vi.spyOn(world.instances.get('hot').engine, 'create');
  await storage.close();
  await expect(storage.shard(topic, 0).append([batch(['a'])])).rejects.toMatchObject({ code: 'CLOSED' });
  expect(create).not.toHaveBeenCalled();
});

test("only consumer state may use an engine's reserve", async () => {
  const world = await open({});
  const { storage } = world.node;
  const create = vi.spyOn(world.instances.get('hot').engine, 'create');
  const userTopic = (await world.shard()).topic;
  const topics = [userTopic, ...(await Promise.all(ALL_INTERNAL_TOPICS.map((name) => storage.internalTopic(name))))];
  for (const topic of topics) await storage.shard(topic, 0).append([batch(['a'])]);
  const withoutReserve = topics.filter((_, at) => create.mock.calls[at][1].mayUseReserve !== true);
  expect(withoutReserve.map(({ name }) => name)).toEqual([
    't',
    '__retained',
    '__later',
    '__robust.mqtt.presence',
    NAME_INDEX_TOPIC,
  ]);
});

test.each([
  ['trimmed', (shard) => shard.trim(9)],
  ['beyond retention.bytes', (_, storage) => storage.alterTopic('t', { retention: { bytes: 1 } })],
])('a disk that fills frees a segment that is mostly %s, in a shard that is idle since startup', async (_, remedy) => {
  const world = await open({});
  const shard = await world.shard();
  for (let count = 0; count < 10; count++) await shard.log.append([batch(['v'])], {});
  await shard.log.rollNow();
  const [{ id }] = shard.log.rows;
  await remedy(shard, world.node.storage);
  await world.node.storage.drain();
  await world.restart({ maintenanceIntervalMs: 5, deleteGraceMs: 0 });
  const hot = world.instances.get('hot');
  const stored = async () => JSON.stringify(await hot.engine.list({ prefix: '', limit: 10 }));
  expect(await stored()).toContain(id);
  Object.defineProperty(hot, 'health', { get: () => ({ status: 'full', detail: '' }), set: () => {} });
  await expect.poll(stored, { timeout: 30_000 }).not.toContain(id);
  expect(await world.read()).toEqual(['9:v']);
});

test('retried appends do not each try to create a segment on a full engine, and succeed as soon as it has space', async () => {
  const world = await open({});
  const shard = await world.shard();
  const instance = world.instances.get('hot');
  const full = new StorageError('DISK_FULL', 'no room');
  const create = vi.spyOn(instance.engine, 'create').mockRejectedValue(full);
  const health = vi.spyOn(instance, 'health', 'get').mockReturnValue({ status: 'full', detail: '' });
  vi.spyOn(shard.log.environment.clock, 'monotonic').mockReturnValue(shard.log.environment.clock.monotonic());
  for (let retry = 0; retry < 20; retry++) await expect(shard.append([batch(['a'])])).rejects.toBe(full);
  expect(create).toHaveBeenCalledTimes(1);
  create.mockRestore();
  health.mockRestore();
  expect(await shard.append([batch(['a'])])).toMatchObject({ base: 0 });
  vi.restoreAllMocks();
});

test("a deleted topic's segments are deleted many at a time, and a stop leaves the rest to the next start", async () => {
  const world = await open({});
  await world.fill(0, 120);
  const { engine } = world.instances.get('hot');
  const remove = engine.delete.bind(engine);
  const gate = Promise.withResolvers<void>();
  const deletes = vi.spyOn(engine, 'delete').mockImplementation((id) => gate.promise.then(() => remove(id)));
  onTestFinished(() => gate.resolve());
  await world.node.storage.deleteTopic('t');
  await expect.poll(() => deletes.mock.calls.length, { timeout: 5000 }).toBe(50);
  const drained = world.node.storage.drain();
  gate.resolve();
  await drained;
  expect(deletes).toHaveBeenCalledTimes(50);
  await world.restart({ maintenanceIntervalMs: 5 });
  await expect.poll(() => world.instances.get('hot').engine.list({ prefix: '', limit: 200 })).toEqual([]);
});

test('while space is short, the expired segments of many shards are deleted at once', async () => {
  const world = await open({ shards: 10 });
  for (let index = 0; index < 10; index++) await (await shardOf(world.node.storage, 't', index)).append([batch(['a'])]);
  await world.node.storage.drain();
  await world.restart({ maintenanceIntervalMs: 5 });
  const instance = world.instances.get('hot');
  const remove = instance.engine.delete.bind(instance.engine);
  const gate = Promise.withResolvers<void>();
  const deletes = vi.spyOn(instance.engine, 'delete').mockImplementation((id) => gate.promise.then(() => remove(id)));
  vi.spyOn((await world.shard()).log.environment.shortage, 'affectsAny', 'get').mockReturnValue(true);
  try {
    await world.node.storage.alterTopic('t', { retention: { ms: 1000 } });
    world.clock.shift += 60 * MINUTE;
    await expect.poll(() => deletes.mock.calls.length, { timeout: 10_000 }).toBeGreaterThanOrEqual(10);
  } finally {
    gate.resolve();
  }
  await expect.poll(() => instance.engine.list({ prefix: '', limit: 200 })).toEqual([]);
});
