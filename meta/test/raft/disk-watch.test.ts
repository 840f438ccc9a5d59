import { expect, it } from 'vitest';
import { DiskWatch } from '../../src/raft/disk-watch.ts';

function watchWith(syncsMs) {
  const watch = new DiskWatch({ monotonic: () => 0 });
  for (const ms of syncsMs) watch.logSynced(ms);
  return watch;
}

it('a slow disk is worse than a fast one, but not than one that is slow too', () => {
  const watch = watchWith(Array(9).fill(200));
  expect([2, 80, undefined].map((syncMs) => watch.isWorseThan({ syncMs }))).toEqual([true, false, false]);
  expect(watch.isWorseThan({ syncMs: 2, isStalled: true })).toBe(false);
  expect(watch.isWorseThan({ syncMs: 2, isCopy: true })).toBe(false);
});

it('a few slow writes, or writes that are still fast, do not trigger a handover', () => {
  expect(watchWith([900, 900, 900, 900, 2, 2, 2, 2, 2]).isWorseThan({ syncMs: 1 })).toBe(false);
  expect(watchWith(Array(9).fill(10)).isWorseThan({ syncMs: 0.1 })).toBe(false);
});

it('a database is stalled after seconds without progress, but not after a pause of the whole process', () => {
  let now = 0;
  const watch = new DiskWatch({ monotonic: () => now });
  watch.check(5, 6);
  now += 60_000;
  watch.check(5, 6);
  expect(watch.isStalled).toBe(false);
  for (let tick = 0; tick < 30; tick++) watch.check(5, 6);
  expect(watch.isStalled).toBe(true);
  watch.check(6, 9);
  expect(watch.isStalled).toBe(false);
});
