import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test } from 'vitest';
import { ChunkTally } from '../src/chunk-tally.ts';
import { DAY_MS } from '../src/days.ts';
import { tableCodec } from '../src/table-row.ts';
import { countsOf, openWorld } from './world.ts';

test('trimmed, old and expired records are counted under their reasons, and likely mistakes have a warning', async () => {
  const { storage, clock, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t', { table: { every: 1000, retention: 9 * DAY_MS } }), 0);
  await append('t', ['trimmed', 'a', 'b'], { timestamp: clock.wall() - 5 * DAY_MS });
  await append('t', ['c', 'd', 'e'], { timestamp: Math.floor(clock.wall() / 1000) });
  await shard.trim(1);
  const tables = await start();
  await clock.advance(2000);
  await append('t', ['missed', 'row']);
  await shard.trim(7);
  await storage.alterTopic('t', { table: { every: 1000, retention: DAY_MS } });
  await clock.advance(2000);
  expect(await countsOf(tables)).toEqual({ offsets: 8, rows: 1, beforeTable: 1, expired: 2, tooOld: 3, missed: 1 });
  const { skipped } = await tables.describe(tables.list()[0].id);
  expect(skipped.filter(({ warning }) => warning).map(({ reason }) => reason)).toEqual(['tooOld', 'missed']);
});

test('a retention that is set later counts from the copy if timestamps are unset or in seconds', async () => {
  const { storage, store, clock, start, create, append } = await openWorld();
  const now = Math.floor(clock.wall());
  await create('t');
  const timestamps = [-1, 1_700_000_000, now - 2 * DAY_MS, now - 9 * DAY_MS];
  await append('t', ['unset', 'seconds', 'recent', 'old'], { timestamps });
  await start();
  await clock.advance(2000);
  const retain = async (days) => {
    await storage.alterTopic('t', { table: { every: 1000, retention: days && days * DAY_MS } });
    await clock.advance(3000);
    return store.values('t');
  };
  expect(await retain(7)).toEqual(['unset', 'seconds', 'recent']);
  await retain(null);
  await append('t', ['late'], { timestamps: [now - 30 * DAY_MS] });
  expect(await retain(null)).toContain('late');
  expect(await retain(7)).toEqual(['unset', 'seconds', 'recent']);
  const { requests } = store;
  await clock.advance(3000);
  expect(store.requests).toBe(requests);
  const wall = clock.wall.bind(clock);
  clock.wall = () => wall() + 6 * DAY_MS;
  await append('t', ['new']);
  expect(await retain(7)).toEqual(['unset', 'seconds', 'new']);
  expect(await retain(5)).toEqual(['new']);
});

test('offsets that an earlier release skipped are shown as unrecorded', async () => {
  const { meta, clock, start, create, append } = await openWorld();
  await create('t', { table: { every: 1000, retention: DAY_MS } });
  await append('t', ['a', 'b'], { timestamp: 1 });
  const tables = await start();
  await clock.advance(2000);
  const [{ key, value }] = (await meta.list({ prefix: 'table/' })).entries;
  const old = tableCodec.encode({ ...tableCodec.decode(value, key), skipped: undefined });
  await meta.commit({ id: 'old', puts: [{ key, value: old }] });
  await append('t', ['c'], { timestamp: 1 });
  await clock.advance(2000);
  expect(await countsOf(tables)).toEqual({ offsets: 3, rows: 0, tooOld: 1, unrecorded: 2 });
});

test.each([
  ['holes in and before a batch', { records: 4, from: 5, lost: 2, rows: 4 }, { compacted: 9 }],
  ['the second half of a compacted batch', { records: 4, from: 15, lost: 0, rows: 3 }, { compacted: 2 }],
  ['a malformed batch', { records: 10, from: 10, lost: 0, rows: 1 }, { malformed: 9 }],
])('the tally explains %s', (_, { records, from, lost, rows }, expected) => {
  const counts = {};
  const tally = new ChunkTally(counts);
  tally.addRange([{ kind: 'visible', base: 10, end: 20, records }], { from, to: 20, lost });
  tally.finish(rows);
  expect(counts).toEqual(expected);
});

test('a table knows how many of its rows the log no longer has', async () => {
  const { storage, clock, start, create, append } = await openWorld();
  const shard = storage.shard(await create('t'), 0);
  await append('t', ['trimmed', 'a', 'b', 'c']);
  await shard.trim(1);
  const tables = await start();
  await clock.advance(2000);
  const count = async () => (await tables.describe(tables.list()[0].id)).rowsNotInLog;
  expect(await count()).toBe(0);
  await shard.trim(3);
  await storage.alterTopic('t', { table: { to: 'none' } });
  await append('t', ['not copied']);
  expect(await count()).toBe(2);
  await storage.deleteTopic('t');
  expect(await count()).toBe(3);
});

const BUILT_IN = { retention: { ms: 7 * DAY_MS, bytes: -1 } };

/** Appends three records, of which the built-in retention then keeps only the first, for a reader. */
async function expireAroundFirst({ storage, clock, append }) {
  const topic = storage.topic('t');
  const { committed: from } = await storage.shard(topic, 0).offsets();
  const wants = ({ offset }) => (offset === from ? 'device' : undefined);
  const claims = async () => [{ topicId: topic.id, shard: 0, reader: 'device', from, wants }];
  servicesOf(storage).readers.register('test', { claims });
  await append('t', ['owed', 'x'.repeat(500), 'y'.repeat(500)]);
  await clock.advance(2000);
  const wall = clock.wall.bind(clock);
  clock.wall = () => wall() + 9 * DAY_MS;
  await clock.advance(300_000);
  expect((await storage.shard(topic, 0).segments()).find(({ state }) => state === 'SEALED').bytes).toBeLessThan(500);
}

test('a sleeping reader does not hide that the log no longer has the rows of a table', async () => {
  const world = await openWorld(1, BUILT_IN);
  await world.create('t');
  const tables = await world.start();
  await expireAroundFirst(world);
  expect(await tables.describe(tables.list()[0].id)).toMatchObject({ rows: 3, rowsNotInLog: 3 });
});

test('records that expired around those of a sleeping reader, while a table was off, are missed', async () => {
  const world = await openWorld(1, BUILT_IN);
  const { storage, clock, append } = world;
  await world.create('t');
  const tables = await world.start();
  await append('t', ['row']);
  await clock.advance(2000);
  await storage.alterTopic('t', { table: { to: 'none' } });
  await clock.advance(2000);
  await expireAroundFirst(world);
  await storage.alterTopic('t', { table: { to: null } });
  await append('t', ['new']);
  await clock.advance(3000);
  expect(await countsOf(tables)).toEqual({ offsets: 5, rows: 2, missed: 3 });
});
