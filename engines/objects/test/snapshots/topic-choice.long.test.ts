/** Which snapshot a restore without a time takes after several mistakes, and that thinning has spared it. */
import { describe, expect, test, vi } from 'vitest';
import { applyRetention, trimTo } from '../../../../core/src/shard/upkeep/retention.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { backedUp, KEYS } from './mistakes.ts';
import { keysOf, ON_BUCKET } from './world.ts';

const MORE = ['4', '5', '6', '7', '8'];
const ALL = [...KEYS, ...MORE];

const alter = (changes) => (world) => world.clock.run(world.storage().alterTopic('orders', changes));
const trim = (offset) => (world) => world.clock.run(world.cluster.shard('orders', 0).shard.trim(offset));
const expire = async ({ clock, cluster }) => {
  await clock.advance(100);
  await clock.run(applyRetention(cluster.shard('orders', 0).shard.log));
};
const snapshot = (world) => world.pass(3 * MINUTE);
const write = (keys) => async (world) => {
  for (const key of keys) await world.write('orders', key, 2000);
};
const remove = (world) => world.clock.run(world.storage().deleteTopic('orders'));
const create = (world) => world.clock.run(world.storage().createTopic('orders'));
const restore = (world) => world.backup.restoreTopic('orders');
const restoreFirst = (world) => world.backup.restoreTopic('orders', { at: world.at });
const grow = [write(MORE), snapshot];
const [lower, putBack] = [alter({ retention: { ms: 30 } }), alter({ retention: { ms: 7 * DAY } })];
const compact = [alter({ cleanup: 'compact', minDirtyRatio: 0 }), write(['first', 'last']), snapshot];

/** As a node of the last release leaves it, or a retention that a configuration file has lowered and put back. */
const unmark = ({ clock, cluster }) =>
  clock.run(cluster.shard('orders', 0).shard.log.store.commit({ head: { trims: undefined } }));
/** What the Admin API and the queue do. */
const purge = [
  ({ clock, storage }) => clock.run(storage().notePurge(storage().topic('orders'))),
  snapshot,
  trim(8),
  unmark,
];

const SEQUENCES = {
  'a removal that left no mark': [[...grow, trim(8), unmark], ALL],
  'a purge': [[alter({ retention: { bytes: 2 ** 30 } }), snapshot, ...grow, ...purge], ALL],
  'two trims of the same size': [[...grow, trim(4), snapshot, trim(8)], ALL],
  'a trim in many steps': [[...grow, ...[1, 2, 3, 4, 5, 6, 7].flatMap((to) => [trim(to), snapshot]), trim(8)], ALL],
  'a trim, and a harmless expiry': [[...grow, trim(3), snapshot, alter({ messageTtlMs: 365 * DAY })], ALL],
  'a retention that is put back before the next snapshot': [[...grow, lower, expire, putBack], ALL],
  'a size limit that is put back before the next snapshot': [
    [...grow, alter({ retention: { bytes: 1 } }), expire, alter({ retention: { bytes: -1 } })],
    ALL,
  ],
  'a lower retention, and a deletion to free the name': [[...grow, lower, expire, snapshot, remove], ALL],
  'a deletion, a stray record and another deletion': [
    [...grow, remove, create, write(['stray']), snapshot, remove],
    ALL,
  ],
  'compaction on and off': [[...grow, ...compact, alter({ cleanup: 'delete' })], ALL],
  'a harmless retention, and a trim': [[alter({ retention: { ms: 6 * DAY } }), snapshot, ...grow, trim(8)], ALL],
  'a small trim, and a large one': [[trim(1), snapshot, ...grow, trim(8)], ALL.slice(1)],
  'a trim of a compacted topic': [[alter({ cleanup: 'compact,delete' }), snapshot, ...grow, trim(8)], ALL],
  'a restore from too early': [[...grow, remove, restoreFirst], ALL],
  'a retention that was undone, and a small trim': [[lower, expire, snapshot, remove, restore, ...grow, trim(1)], ALL],
  'a small trim, and a deletion': [[trim(1), snapshot, ...grow, remove], ALL.slice(1)],
};

describe.each([
  ['on disks', { segment: { bytes: 1024 } }],
  ['in a bucket', { ...ON_BUCKET, segment: { bytes: 1024 } }],
])('%s', (_, overrides) => {
  test.each(Object.keys(SEQUENCES))('records come back after %s, at once and two days later', async (name) => {
    const [steps, expected] = SEQUENCES[name];
    const world = await backedUp(overrides);
    for (const step of steps) await step(world);
    await world.backup.restoreTopic('orders', { as: 'at-once' });
    await snapshot(world);
    await world.wait(2 * DAY);
    await world.backup.restoreTopic('orders', { as: 'later' });
    expect([await keysOf(world, 'at-once'), await keysOf(world, 'later')]).toEqual([expected, expected]);
  });
});

test('a restore says why it takes an older snapshot, and what the others have', async () => {
  const world = await backedUp(ON_BUCKET);
  for (const step of [...grow, remove, create, write(['stray']), snapshot, remove]) await step(world);
  const { notes } = await world.backup.restoreTopic('orders');
  expect(notes.join('\n')).toMatch(/^This is the last snapshot before it was deleted and created again\./);
  expect(notes.join('\n')).toContain('Another snapshot, the newest (1 lost record): robust-server topic restore');
});

describe.each([
  ['on disks', {}],
  ['in a bucket', ON_BUCKET],
])('%s, records that expire as configured are no loss', (_, overrides) => {
  const withRetention = () => backedUp({ ...overrides, segment: { bytes: 1024 }, retention: { ms: 3 * HOUR } });
  const hours = (count) => async (world) => {
    for (let hour = 0; hour < count; hour++) {
      await write([`hour ${hour}`])(world);
      await world.clock.run(world.cluster.shard('orders', 0).shard.log.rollNow());
      await snapshot(world);
      await world.wait(HOUR);
      await expire(world);
    }
    await snapshot(world);
  };

  test.each([
    ['alone', []],
    ['after a small trim', [write([...'abcdefghijklmnop']), snapshot, trim(1), snapshot]],
  ])('%s', async (_, steps) => {
    const world = await withRetention();
    for (const step of [...steps, hours(4)]) await step(world);
    const keys = await keysOf(world, 'orders');
    const { notes } = await world.backup.restoreTopic('orders', { as: 'beside' });
    expect(notes.join('\n')).not.toContain('before records were deleted');
    for (const step of [remove, restore]) await step(world);
    expect([await keysOf(world, 'beside'), await keysOf(world, 'orders')]).toEqual([keys, keys]);
  });
});

test('a topic whose records were erased is not preferred to its successor', async () => {
  const world = await backedUp({ ...ON_BUCKET, segment: { bytes: 1024 } });
  const erase = () => world.clock.run(world.storage().deleteTopic('orders', { erase: true }));
  for (const step of [erase, create, write(['new']), snapshot, remove, restore]) await step(world);
  expect(await keysOf(world, 'orders')).toEqual(['new']);
});

test('the snapshot that a deletion names stays, although the next one was being written', async () => {
  const world = await backedUp({});
  for (const step of grow) await step(world);
  const { takenAt } = (await world.backup.row()).newest;
  let deleted: Promise<void> | undefined;
  world.backup.before = async (method) => {
    if (method === 'put') deleted ??= world.storage().deleteTopic('orders');
    await deleted;
  };
  await snapshot(world);
  await world.wait(2 * DAY);
  expect((await world.backup.restoreTopic('orders', { at: takenAt })).from.takenAt).toBe(takenAt);
  expect(await keysOf(world, 'orders')).toEqual(ALL);
});

test('a trim between the cut and the copy of a shard spares the snapshot before', async () => {
  const world = await backedUp({ segment: { bytes: 1024 } });
  for (const step of [...grow, write(['not copied', 'last'])]) await step(world);
  const { shard } = world.cluster.shard('orders', 0);
  // as when the copy takes longer than a trim waits for it
  vi.spyOn(shard, 'segments').mockImplementationOnce(() => trimTo(shard.log, 9).then(() => shard.segments()));
  await snapshot(world);
  await world.wait(2 * DAY);
  await world.backup.restoreTopic('orders', { as: 'later' });
  expect(await keysOf(world, 'later')).toEqual(ALL);
});

test('repeating a finished restore says so, also after the next snapshot', async () => {
  const world = await backedUp(ON_BUCKET);
  for (const step of [remove, restore, snapshot]) await step(world);
  await expect(restore(world)).rejects.toThrow('is restored already');
});
