import { StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { GroupClaims } from '../../src/fanout/group-claims.ts';
import { GroupProgressStore } from '../../src/fanout/group-progress.ts';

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

test('no message is granted while Meta is unavailable, and each is granted once when it is back', async () => {
  const { one, two, meta, clock } = twoNodes();
  const down = vi.spyOn(meta, 'get').mockRejectedValue(new StorageError('META_UNAVAILABLE', 'no majority'));
  const answers = [];
  for (const node of [one, two]) void node.claim('g', at(0)).then((isGranted) => answers.push(isGranted));
  await expect.poll(() => down.mock.calls.length, { interval: 1 }).toBeGreaterThan(0);
  await clock.advance(60_000);
  expect(answers).toEqual([]);
  down.mockRestore();
  await clock.advance(60_000);
  await expect.poll(() => answers.toSorted(), { interval: 1 }).toEqual([false, true]);
});

test.each([true, false])('claims are granted and stored if their commit throws (applied: %s)', async (isApplied) => {
  const { one, two, meta, clock } = twoNodes();
  const commit = meta.commit.bind(meta);
  const spy = vi.spyOn(meta, 'commit').mockImplementationOnce(async (mutation) => {
    if (isApplied) await commit(mutation);
    throw new StorageError('META_UNAVAILABLE', 'no answer');
  });
  const granted = Promise.all([one.claim('g', at(0, { token: 'a' })), one.claim('g', at(1))]);
  await expect.poll(() => spy.mock.settledResults[0]?.type, { interval: 1 }).toBe('rejected');
  await clock.advance(60_000);
  expect(await granted).toEqual([true, true]);
  expect(await Promise.all([two.claim('g', at(0)), two.claim('g', at(1))])).toEqual([false, false]);
});
