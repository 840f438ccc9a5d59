import { StorageError, silentLogger } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { expect, test, vi } from 'vitest';
import { countsOf, jsonEncoder, openWorld } from './world.ts';

const hang = () => new Promise(() => {});
const fail = () => Promise.reject(new StorageError('IO_ERROR', 'the store is down'));
const transactionOf = (id) => ({ producer: { id, epoch: 0, sequence: 0 }, transactional: true });

/** The table has `a`, and would copy `b` and `c` in an hour. */
async function withBacklog(options = {}) {
  const world = await openWorld();
  await world.create('t', { table: { every: 3_600_000 } });
  await world.append('t', ['a']);
  const tables = await world.start(options);
  await world.clock.advance(2000);
  await world.append('t', ['b', 'c']);
  const remove = () =>
    world.storage.deleteTopic('t').then(
      () => world.store.values('t'),
      ({ code }) => code,
    );
  const removeWithin = async (ms) => (await Promise.all([remove(), world.clock.advance(ms)]))[0];
  const commit = (producerId) =>
    world.storage
      .shard(world.storage.topic('t'), 0)
      .endTransaction({ producerId, producerEpoch: 0, outcome: 'commit' });
  return { ...world, tables, commit, remove, removeWithin };
}

test.each([1, 2])('deleting a topic on node 1 first completes the table that node %i writes', async (id) => {
  const { storage, clock, removeWithin } = await withBacklog();
  storage.placement.nodes = () => [{ id, roles: ['broker'] }];
  await clock.advance(1000);
  expect(await removeWithin(1000)).toEqual(['a', 'b', 'c']);
  expect(storage.topic('t')).toBeUndefined();
});

test('a deletion waits for as long as a slow table advances', async () => {
  const { clock, store, append, removeWithin } = await withBacklog({ encoder: jsonEncoder(1) });
  await append('t', Array(40).fill('x'));
  store.before = () => sleep({ clock }, 1000);
  expect(await removeWithin(200_000)).toHaveLength(43);
});

test.each([
  ['hangs', hang],
  ['fails', fail],
])('if the store %s, a deletion is refused until the table has every record', async (_, fault) => {
  const { store, clock, removeWithin } = await withBacklog();
  store.before = () => Promise.race([fault(), sleep({ clock }, 25_000)]);
  expect(await removeWithin(21_000)).toBe('BACKPRESSURE');
  store.before = () => {};
  expect(await removeWithin(21_000)).toEqual(['a', 'b', 'c']);
});

test.each([hang, fail])('a topic accepts records while its deletion waits for the store (%#)', async (fault) => {
  const { store, clock, append, remove } = await withBacklog();
  store.before = fault;
  const waiting = remove();
  for (let seconds = 0; seconds < 22; seconds++) await clock.advance(1000).then(() => append('t', ['more']));
  expect(await waiting).toBe('BACKPRESSURE');
});

test('a topic accepts records as soon as the last of its deletions is refused', async () => {
  const { clock, append, remove, removeWithin } = await withBacklog();
  await append('t', ['open'], transactionOf(1));
  await append('t', ['d']);
  clock.timer(5500, remove);
  expect(await removeWithin(21_000)).toBe('BACKPRESSURE');
  await expect(append('t', ['e'])).rejects.toThrow('being deleted');
  await clock.advance(5000);
  expect(await append('t', ['e'])).toMatchObject({ base: 5 });
});

test('a deletion counts the records that a stopped table lacks', async () => {
  const { storage, tables, removeWithin } = await withBacklog();
  await storage.alterTopic('t', { table: { to: 'none' } });
  expect(await removeWithin(1000)).toEqual(['a']);
  expect(await countsOf(tables)).toEqual({ offsets: 3, rows: 1, missed: 2 });
});

test('a topic with an unreadable shard can be deleted once its table is stopped', async () => {
  const { storage, removeWithin } = await withBacklog();
  vi.spyOn(storage.shard(storage.topic('t'), 0), 'offsets').mockImplementation(fail);
  expect(await removeWithin(21_000)).toBe('BACKPRESSURE');
  await storage.alterTopic('t', { table: { to: 'none' } });
  expect(await removeWithin(1000)).toEqual(['a']);
});

test.each(['plain', 'committed'])('a deletion waits for %s records behind an open transaction', async (kind) => {
  const { clock, append, commit, removeWithin } = await withBacklog();
  await append('t', ['open'], transactionOf(1));
  await append('t', ['d'], kind === 'plain' ? {} : transactionOf(2));
  if (kind === 'committed') await commit(2);
  expect(await removeWithin(22_000)).toBe('BACKPRESSURE');
  clock.timer(5000, () => commit(1));
  expect(await removeWithin(21_000)).toEqual(['a', 'b', 'c', 'open', 'd']);
});

test('a transaction that commits while the table catches up is copied too', async () => {
  const { clock, store, append, commit, removeWithin } = await withBacklog();
  await append('t', ['open'], transactionOf(1));
  store.before = () => sleep({ clock }, 1000);
  clock.timer(3000, () => commit(1));
  expect(await removeWithin(60_000)).toEqual(['a', 'b', 'c', 'open']);
});

test('the missed offsets are counted if the node stops just after the deletion', async () => {
  const { storage, meta, append, tables, clock, start, removeWithin } = await withBacklog();
  await append('t', ['never', 'committed'], transactionOf(1));
  const commit = meta.commit.bind(meta);
  meta.commit = (request) => (storage.topic('t') ? commit(request) : fail());
  await removeWithin(21_000);
  await Promise.all([tables.close(), clock.advance(1000)]);
  meta.commit = commit;
  expect(await countsOf(await start())).toEqual({ offsets: 5, rows: 3, missed: 2 });
});

test('a deletion outlasts a short outage of a shard and of the store', async () => {
  const { storage, clock, store, removeWithin } = await withBacklog();
  const offsets = vi.spyOn(storage.shard(storage.topic('t'), 0), 'offsets').mockImplementation(fail);
  const put = vi.spyOn(store, 'put').mockImplementation(fail);
  clock.timer(5000, () => offsets.mockRestore());
  clock.timer(10_000, () => put.mockRestore());
  expect(await removeWithin(21_000)).toEqual(['a', 'b', 'c']);
});

test('the table has every acknowledged record of a producer that never stops', async () => {
  const { storage, meta, clock, store, tables, append, removeWithin } = await withBacklog();
  const commit = meta.commit.bind(meta);
  meta.commit = (request) => sleep({ clock }, 500).then(() => commit(request));
  store.before = () => sleep({ clock }, 3000);
  let rows = 3;
  const produce = async () => {
    for (; storage.topic('t'); await sleep({ clock }, 100))
      await append('t', ['more']).then(
        () => rows++,
        (error) => expect(error).toMatchObject({ retryable: true, outcome: 'none' }),
      );
  };
  await Promise.all([produce(), removeWithin(200_000)]);
  expect(await countsOf(tables)).toEqual({ offsets: rows, rows });
});

test('a waiting deletion spares a new topic with the same name', async () => {
  const { storage, clock, store, create, remove } = await withBacklog();
  store.before = fail;
  const waiting = remove();
  await clock.advance(1000);
  await storage.deleteTopic('t', { waitForTable: false });
  const { id } = await create('t');
  await clock.advance(1000);
  expect([await waiting, storage.topic('t').id]).toEqual(['TOPIC_UNKNOWN', id]);
});

test('a node that stops during the wait keeps the topic, which accepts records again', async () => {
  const { append, storage, clock, store, tables, removeWithin } = await withBacklog();
  store.before = fail;
  clock.timer(1000, () => void tables.close());
  expect([await removeWithin(3000), storage.topic('t').name]).toEqual(['CLOSED', 't']);
  await clock.advance(15_000);
  expect(await append('t', ['d'])).toMatchObject({ base: 3 });
});

/** @returns how long it took */
async function catchUpAtStop({ tables, clock }, plan = {}) {
  const [{ signal }, startedAt] = [new AbortController(), clock.monotonic()];
  const done = tables.catchUp({ timeoutMs: 2000, signal, isCluster: true, isVolatile: () => true, ...plan });
  const took = done.then(() => clock.monotonic() - startedAt);
  await new Promise(setImmediate);
  await clock.advance(3000);
  return await took;
}

test('a stopping node completes the table of a volatile topic that another node writes', async () => {
  const world = await withBacklog();
  world.storage.placement.nodes = () => [{ id: 2, roles: ['broker'] }];
  await world.clock.advance(1000);
  expect(await catchUpAtStop(world)).toBeLessThan(100);
  expect(world.store.values('t')).toEqual(['a', 'b', 'c']);
});

test.each([
  ['volatile', 2000],
  ['durable', 1000],
  ['replicated', 0],
])('if the store hangs, a %s topic delays the stop by %i ms', async (kind, ms) => {
  const world = await withBacklog();
  world.store.before = hang;
  world.storage.placement.outlivesNode = () => kind === 'replicated';
  expect(await catchUpAtStop(world, { isVolatile: () => kind === 'volatile' })).toBe(ms);
});

test('a stop copies the records that a topic has left on a volatile engine', async () => {
  const world = await withBacklog();
  const topic = world.storage.topic('t');
  world.storage.topics = () => [{ ...topic, settings: { ...topic.settings, engine: 'journal' } }];
  world.storage.placement.outlivesNode = () => true;
  await catchUpAtStop(world, { isVolatile: (instance) => instance === 'memory' });
  expect(world.store.values('t')).toEqual(['a', 'b', 'c']);
});

test('a stop warns of records behind an open transaction', async () => {
  const warn = vi.fn();
  const world = await withBacklog({ logger: { ...silentLogger, warn } });
  await world.append('t', ['open'], transactionOf(1));
  await world.append('t', ['d']);
  await catchUpAtStop(world);
  expect(world.store.values('t')).toEqual(['a', 'b', 'c']);
  expect(warn).toHaveBeenCalledWith({ topic: 't' }, expect.stringContaining('open transaction'));
});

test('a stop does not wait out the backoff of a store that has recovered', async () => {
  const world = await withBacklog();
  let failures = 0;
  world.store.before = () => ++failures && fail();
  await world.storage.alterTopic('t', { table: { every: 1000 } });
  while (failures < 5) await world.clock.advance(500);
  world.store.before = () => {};
  await catchUpAtStop(world);
  expect(world.store.values('t')).toEqual(['a', 'b', 'c']);
});
