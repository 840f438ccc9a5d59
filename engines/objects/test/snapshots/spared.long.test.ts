/** Thinning spares the snapshots from before a mistake. */
import { expect, test, vi } from 'vitest';
import { trimTo } from '../../../../core/src/shard/upkeep/retention.ts';
import { DAY, MINUTE } from '../year/skipping-clock.ts';
import { backedUp, KEYS } from './mistakes.ts';
import { keysOf } from './world.ts';

const MORE = ['4', '5', '6', '7', '8'];
const ALL = [...KEYS, ...MORE];

const snapshot = (world) => world.pass(3 * MINUTE);

async function write(world, keys) {
  for (const key of keys) await world.write('orders', key, 2000);
}

test('the snapshot that a deletion names stays, although the next one was being written', async () => {
  const world = await backedUp({});
  await write(world, MORE);
  await snapshot(world);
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
  await write(world, MORE);
  await snapshot(world);
  await write(world, ['not copied', 'last']);
  const [{ shard }, at] = [world.cluster.shard('orders', 0), world.clock.wall()];
  // as when the copy takes longer than a trim waits for it
  vi.spyOn(shard, 'segments').mockImplementationOnce(() => trimTo(shard.log, 9).then(() => shard.segments()));
  await snapshot(world);
  await world.wait(2 * DAY);
  await world.backup.restoreTopic('orders', { as: 'later', at });
  expect(await keysOf(world, 'later')).toEqual(ALL);
});
