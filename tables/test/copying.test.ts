import { StorageError } from '@robustmq/core';
import { TABLE_CHUNKS_AT_ONCE } from '@robustmq/core/internal/settings';
import { expect, test, vi } from 'vitest';
import { Slots } from '../src/slots.ts';
import { GRACE_MS, jsonEncoder, openWorld } from './world.ts';

const down = () => {
  throw new StorageError('IO_ERROR', 'the store is down');
};

test('a table begins at the start of the log, and follows added shards', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  await create('t', { table: { to: 'none' } });
  await append('t', ['trimmed', 'a', 'b']);
  await storage.shard(storage.topic('t'), 0).trim(1);
  const tables = await start();
  await storage.alterTopic('t', { table: { to: 'directory', every: 1000 }, shards: 2 });
  await clock.advance(2000);
  await storage.alterTopic('t', { shards: 3 });
  await append('t', ['c'], { shard: 2 });
  expect(await tables.lag(tables.list()[0].id)).toBe(1);
  await clock.advance(2000);
  expect(store.values('t')).toEqual(['a', 'b', 'c']);
  expect(await tables.describe(tables.list()[0].id)).toMatchObject({ state: 'active', rows: 3, lag: 0, missed: 0 });
});

test('an open transaction holds back later records, and an aborted one never appears', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t'), 0);
  await start();
  for (const [id, outcome] of ['abort', 'commit'].entries()) {
    await append('t', [outcome], { producer: { id, epoch: 0, sequence: 0 }, transactional: true });
    await append('t', [`after ${outcome}`]);
    await clock.advance(2000);
    expect(store.values('t')).not.toContain(`after ${outcome}`);
    await shard.endTransaction({ producerId: id, producerEpoch: 0, outcome });
  }
  await clock.advance(2000);
  expect(store.values('t')).toEqual(['after abort', 'commit', 'after commit']);
});

test('an idle table makes no request to Meta or to its store', async () => {
  const { meta, clock, store, start, create, append } = await openWorld();
  await create('t');
  await append('t', ['a']);
  await start();
  await clock.advance(3 * GRACE_MS);
  const [requests, get, commit] = [store.requests, vi.spyOn(meta, 'get'), vi.spyOn(meta, 'commit')];
  await clock.advance(3 * GRACE_MS);
  expect([store.requests, get.mock.calls, commit.mock.calls]).toEqual([requests, [], []]);
});

test('retention waits for a table whose store is down, with a warning, and resumes afterwards', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t', { retention: { ms: 1000 } }), 0);
  await append('t', ['a']);
  await clock.advance(20_000);
  store.before = down;
  const tables = await start();
  await clock.advance(20_000);
  expect(tables.warnings()).toMatchObject([{ code: 'TABLE_FAILING', where: 't' }]);
  expect(tables.list()[0].problem).toContain('the store is down');
  await append('t', ['b']);
  await clock.advance(60_000);
  expect(tables.warnings()).toMatchObject([{ code: 'TABLE_BEHIND' }]);
  expect(tables.progress()).toMatchObject([{ topic: 't', lag: 2 }]);
  expect((await shard.offsets()).logStart).toBe(0);
  store.before = () => {};
  await clock.advance(30_000);
  expect(store.values('t')).toEqual(['a', 'b']);
  expect([tables.warnings(), tables.list()[0].problem]).toEqual([[], undefined]);
  expect((await shard.offsets()).logStart).toBe(2);
});

test('offsets that were deleted explicitly are counted as missed', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t'), 0);
  const tables = await start();
  await append('t', ['a']);
  await clock.advance(2000);
  await append('t', ['b', 'c', 'd']);
  await shard.trim(3);
  await clock.advance(2000);
  expect(store.values('t')).toEqual(['a', 'd']);
  expect(await tables.describe(tables.list()[0].id)).toMatchObject({ missed: 2 });
});

test.each([0, 1])('offsets that shard %i loses before its first commit are counted', async (shard) => {
  const { storage, clock, store, start, create, append } = await openWorld();
  await create('t', { shards: 1, table: { every: 60_000 } });
  const tables = await start();
  await clock.advance(2000);
  await storage.alterTopic('t', { shards: shard + 1 });
  await clock.advance(2000);
  await append('t', ['a', 'b', 'c'], { shard });
  await storage.shard(storage.topic('t'), shard).trim(2);
  await clock.advance(60_000);
  expect(store.values('t')).toEqual(['c']);
  expect(await tables.describe(tables.list()[0].id)).toMatchObject({ missed: 2 });
});

test('a shard that cannot be read does not hold up the others', async () => {
  const { storage, clock, store, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t', { shards: 2 }), 0);
  const read = vi.spyOn(shard, 'read').mockRejectedValue(new StorageError('NODE_DOWN', 'its owner is down'));
  await Promise.all([append('t', ['a']), append('t', ['b'], { shard: 1 })]);
  const tables = await start();
  await clock.advance(10_000);
  expect([store.values('t'), tables.list()[0].problem]).toEqual([['b'], expect.stringContaining('owner is down')]);
  read.mockRestore();
  await clock.advance(2000);
  expect([store.values('t'), tables.list()[0].problem]).toEqual([['a', 'b'], undefined]);
});

test.each(['read', 'offsets'])('while %s fails on one shard, the others keep their commit interval', async (call) => {
  const { storage, clock, store, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t', { shards: 2, table: { every: 60_000 } }), 0);
  await Promise.all([append('t', ['a']), append('t', ['b'], { shard: 1 })]);
  const failing = vi.spyOn(shard, call).mockRejectedValue(new StorageError('NODE_DOWN', 'its owner is down'));
  await start();
  await clock.advance(2000);
  await append('t', ['c'], { shard: 1 });
  await clock.advance(50_000);
  expect(store.values('t')).toEqual(['b']);
  await clock.advance(10_000);
  expect(store.values('t')).toEqual(['b', 'c']);
  failing.mockRestore();
  await clock.advance(11_000);
  expect(store.values('t')).toEqual(['a', 'b', 'c']);
});

test('a commit that was not published is published after a restart without traffic', async () => {
  const { clock, store, start, create, append } = await openWorld();
  await create('t');
  const first = await start();
  await clock.advance(2000);
  store.before = (kind, name) => kind === 'put' && name.endsWith('.json') && down();
  await append('t', ['a']);
  await clock.advance(2000);
  await first.close();
  expect(store.values('t')).toEqual([]);
  store.before = () => {};
  await start();
  await clock.advance(1000);
  expect(store.values('t')).toEqual(['a']);
});

test('many tables with a backlog hold only a few bounded chunks at once', async () => {
  const { clock, store, start, create, append } = await openWorld();
  const names = Array.from({ length: 40 }, (_, at) => `t${at}`);
  for (const name of names) {
    await create(name);
    for (let count = 0; count < 10; count++) await append(name, ['x'.repeat(400)]);
  }
  let [held, peak] = [0, 0];
  const encode = async (request) => {
    const bytes = Buffer.concat(request.shards.flatMap(({ batches }) => batches)).length;
    held += bytes;
    peak = Math.max(peak, held);
    await new Promise((resolve) => clock.timer(10, resolve));
    held -= bytes;
    return jsonEncoder().encode(request);
  };
  await start({ chunkBytes: 1000, encoder: { ...jsonEncoder(), encode } });
  await clock.advance(5000);
  expect(names.map((name) => store.values(name).length)).toEqual(names.map(() => 10));
  expect(peak).toBeLessThanOrEqual(TABLE_CHUNKS_AT_ONCE * 1000);
});

test.each(['round', 'chunk'])('a store that hangs leaves a %s slot for another store', async (kind) => {
  const slots = new Slots();
  for (let count = 0; count < 100; count++) void slots.run(kind, 'hung', () => new Promise(() => {}));
  expect(await slots.run(kind, 'healthy', async () => 'ran')).toBe('ran');
});
