/** A simulated cluster whose topic `orders` is backed up, and the mistakes that an operator can make with it. */
import { servicesOf } from '@robustmq/core/internal/storage';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { open } from './world.ts';

export const KEYS = ['first', 'second', 'third'];

export const MISTAKES = {
  deletion: ({ storage }) => storage().deleteTopic('orders'),
  trim: ({ cluster }) => cluster.shard('orders', 0).shard.trim(KEYS.length),
  retention: ({ storage }) => storage().alterTopic('orders', { retention: { ms: 30 } }),
  'size limit': ({ storage }) => storage().alterTopic('orders', { retention: { bytes: 1 } }),
};

export async function backedUp(overrides, settings = {}, others = {}) {
  const world = await open({ orders: overrides, ...others }, settings);
  const { cluster, clock, storage } = world;
  for (const key of KEYS) await world.write('orders', key, 2000);
  await clock.run(cluster.shard('orders', 0).shard.log.rollNow());
  await world.pass(3 * MINUTE + 2000);
  return {
    ...world,
    /** The time of the last snapshot before the mistake. */
    at: clock.wall(),
    /** Skips in steps, so that each stage of a deletion gets its turn. */
    async wait(ms, stepMs = Math.max(HOUR, ms / 24)) {
      for (let left = ms; left > 0; left -= stepMs) await world.skip(Math.min(left, stepMs));
    },
    async commit(mistake) {
      await clock.run(MISTAKES[mistake](world));
      for (let minute = 0; minute < 6; minute++) await world.skip();
    },
    inStore: (text) =>
      [...(cluster.stores.get('lake')?.bucket.objects.values() ?? [])].some(({ bytes }) =>
        Buffer.from(bytes).includes(text),
      ),
    offsetsOf: async (name, index = 0) =>
      (await clock.run(readAll(cluster.shard(name, index).shard))).map((text) => Number.parseInt(text, 10)),
    keptBytes: () => servicesOf(storage()).keptSegments.totalBytes,
  };
}
