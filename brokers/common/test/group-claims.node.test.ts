import { silentLogger, systemRandom } from '@robustmq/core';
import { MemoryMeta, VirtualClock } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { GroupClaims } from '../src/mqtt/fanout/group-claims.ts';
import { GroupProgressStore } from '../src/mqtt/fanout/group-progress.ts';

const shard = { topic: { id: 't', shards: 1 }, index: 0 };
const at = (offset, more = {}) => ({ shard, offset, isResumed: false, isWanted: () => true, ...more });

function twoNodes() {
  const storage = { topicById: () => shard.topic, shard: () => shard };
  const world = { meta: new MemoryMeta(), clock: new VirtualClock(), random: systemRandom, logger: silentLogger };
  const store = new GroupProgressStore({ ...world, storage });
  return { ...world, store, one: new GroupClaims(store, world), two: new GroupClaims(store, world) };
}

test('each message is granted once when two nodes claim more than fit in a commit', async () => {
  const { one, two } = twoNodes();
  const both = (_, offset) => Promise.all([one, two].map((node) => node.claim('g', at(offset))));
  expect((await Promise.all(Array.from({ length: 600 }, both))).filter(([a, b]) => a === b)).toEqual([]);
});

test("claims are dropped once the group's progress covers them, which then refuses a returning member", async () => {
  const { one, store } = twoNodes();
  await one.claim('g', at(0, { token: 'a' }));
  one.release('g', 'a');
  await store.save('g', { consumed: [{ shard, from: 0, to: 1 }], holders: [] }, 0);
  await one.claim('g', at(1, { isWanted: () => false }));
  expect((await store.readClaims('g')).claimed).toEqual({ consumed: [], holders: [] });
  expect(await one.claim('g', at(0, { token: 'b', isResumed: true }))).toBe(false);
});

test('deliveries wait only once for a Meta that hangs, and are claimed again when it is back', async () => {
  const { one, meta, clock } = twoNodes();
  const back = Promise.withResolvers();
  const get = meta.get.bind(meta);
  const spy = vi.spyOn(meta, 'get').mockImplementation((key) => back.promise.then(() => get(key)));
  const first = one.claim('g', at(0));
  await expect.poll(() => spy.mock.calls.length, { interval: 1 }).toBeGreaterThan(0);
  await clock.advance(10_000);
  expect([await first, await one.claim('g', at(1)), await one.claim('g', at(2))]).toEqual([true, true, true]);
  back.resolve();
  await expect.poll(() => one.claim('g', at(1)), { interval: 1 }).toBe(false);
});
