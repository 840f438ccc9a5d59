import { silentLogger, systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { GroupProgressStore } from '../../src/fanout/group-progress.ts';
import { OffsetRanges } from '../../src/fanout/offset-ranges.ts';
import { ProgressSaver } from '../../src/fanout/progress-saver.ts';
import { SharedGroup } from '../../src/fanout/shared-group.ts';

const DAY_MS = 86_400_000;
const shard = { topic: { id: 't', shards: 1 }, index: 0 };
const range = (from, to) => ({ shard, from, to });
const progress = (...consumed) => ({ consumed, holders: [] });

function storeOn(meta) {
  const clock = new VirtualClock();
  const storage = { topicById: () => shard.topic, shard: () => shard };
  return { clock, store: new GroupProgressStore({ meta, storage, clock, random: systemRandom, logger: silentLogger }) };
}

test('ranges behave like a set of offsets', async () => {
  const small = fc.nat(30);
  const property = fc.property(fc.array(fc.tuple(small, small)), fc.array(small), (added, removed) => {
    const ranges = new OffsetRanges(added.map((pair) => range(...pair))).without(
      removed.map((offset) => ({ shard, offset })),
    );
    const has = (at) => added.some(([from, to]) => from <= at && at < to) && !removed.includes(at);
    const skip = (at) => (has(at) ? skip(at + 1) : at);
    for (let at = 0; at <= 30; at++) expect(ranges.skip(shard, at)).toBe(skip(at));
  });
  await fc.assert(property, { seed });
});

test('progress accumulates until no member can return, and a group that ends creates no row', async () => {
  const { clock, store } = storeOn(new MemoryMeta());
  void store.save('ended', progress(range(0, 5)));
  void store.save('g', progress(range(0, 5)), 30 * DAY_MS);
  void store.save('g', progress(range(5, 8)));
  expect(await store.load('ended')).toBeUndefined();
  await store.flush();
  for (const expected of [progress(range(0, 8)), undefined]) {
    await clock.advance(20 * DAY_MS);
    await store.deleteExpired();
    expect(await store.load('g')).toEqual(expected);
  }
});

test('a running group is stored when it has advanced, and again after a failure', async () => {
  const meta = new MemoryMeta();
  const commit = vi.spyOn(meta, 'commit').mockRejectedValueOnce(new Error('no majority'));
  const { clock, store } = storeOn(meta);
  const group = { id: 'g', inbox: {}, until: 0, progress: () => progress(range(0, 5)) };
  const saver = new ProgressSaver(new Map([['g', group]]), store, clock);
  saver.start();
  for (let round = 0; round < 10; round++) {
    await clock.advance(5000);
    await store.flush();
  }
  saver.close();
  expect(commit).toHaveBeenCalledTimes(2);
  expect(await store.load('g')).toEqual(progress(range(0, 5)));
});

test('a Meta that hangs blocks neither a member nor a stop', async () => {
  const { clock, store } = storeOn({ get: () => new Promise(() => {}) });
  void store.save('g', progress(range(0, 5)), 1);
  const waiting = Promise.all([store.load('g'), store.flush()]);
  await clock.advance(3000);
  expect(await waiting).toEqual([undefined, undefined]);
});

test('the messages of a member that does not follow its group go to the others', async () => {
  const clock = new VirtualClock();
  const feed = { positions: () => new Map([[shard, 9]]), recordAt: async () => ({ message: { topic: 'a', qos: 1 } }) };
  const group = new SharedGroup(feed);
  const taken = [];
  group.join({ hasRoom: () => true, takeShared: ({ offset }) => taken.push(offset) }, { qos: 1 });
  const holders = [
    { receipt: 'gone', held: [range(1, 5)] },
    { receipt: 'here', held: [range(5, 9)] },
  ];
  group.restore({ consumed: [range(3, 4)], holders }, new Map([[shard, 2]]), clock);
  group.claim('here');
  expect(group.floor().get(shard)).toBe(2);
  await clock.advance(5000);
  await new Promise(setImmediate);
  expect(taken).toEqual([2, 4]);
});
