import { expect, test } from 'vitest';
import { restoredChain } from '../../src/archive/restored-chain.ts';
import { ShardScan } from '../../src/archive/shard-scan.ts';
import { isGap, NEW_HEAD } from '../../src/chain/chain.ts';
import { offsetAfter, skipsFor } from '../../src/recovery/skips.ts';
import { PeakMeter } from '../../src/shard/write/peak-meter.ts';

const MINUTE = 60_000;

test.each([
  ['an idle shard', 200, 0, 9 * MINUTE, 510_000],
  ['a busy shard', 200, 60_000, 9 * MINUTE, 2_900_000],
  ['a clock that is behind', 200, 0, -MINUTE, 501_000],
  ['a small shard without a recorded peak', 1000, undefined, 9 * MINUTE, 540_000],
  ['a large shard without a recorded peak', 10 ** 12, undefined, 9 * MINUTE, 600_500_000],
  ['a backup of unknown age', 200, 0, Infinity, 500_000 + 2 ** 40],
])('the gap of %s', (_, end, peak, ms, gap) => {
  expect(offsetAfter(end, peak, skipsFor('takeover', { ms })) - end).toBe(gap);
});

test('a manifest without a peak is not taken for that of an idle shard', () => {
  const found = { shard: 0, epoch: 1, logStart: 7, reserved: 2_000_000, nextSeq: 2, segments: [], replaced: [] };
  const { head, rows } = restoredChain(found, { topicId: 't', shard: 0, now: 1, elapsedMs: 0 });
  expect(rows).toMatchObject([{ base: 7, end: 10_500_000, leftBy: 'archive' }]);
  expect(head.peak).toBeUndefined();
});

test('the peak is the busiest minute, and unknown until a shard without one has been measured', () => {
  const meter = new PeakMeter();
  const peaks = [0, 1, MINUTE, 9 * MINUTE, 9 * MINUTE + 1, 9 * MINUTE + 2].map((now) => {
    meter.add(100, now);
    return meter.peak;
  });
  expect(peaks).toEqual([undefined, undefined, 200, 200, 200, 300]);
});

test.each([
  ['a restore', { end: 3 * 2 ** 20 }, 10_001, true],
  ['a takeover or recovery', { end: 2 ** 40 + 2 ** 20 + 7 }, 2 ** 20 + 1, true],
  ['a lost segment', { end: 2 ** 20 + 7 }, 10_001, false],
])('the unmarked row that release 0.1.3 stored for %s', (_, row, epoch, expected) => {
  expect(isGap({ state: 'LOST', base: 7, epoch: 1, ...row }, epoch)).toBe(expected);
});

test.each([
  ["a restore's gap", { gapFrom: 5, gapLeftBy: 'snapshot' }, 0],
  ["missing records before a restore's gap", { gapFrom: 9, gapLeftBy: 'snapshot' }, 1],
  ["a recovery's gap", { gapFrom: 5, gapLeftBy: 'recover' }, 1],
  ['a lost segment', { gapFrom: 5 }, 1],
])('whether an archive may lack parts of transactions in %s', (_, mark, holes) => {
  const segments = [
    { base: 0, end: 5, epoch: 1 },
    { base: 501_234, end: 501_240, epoch: 10_002, ...mark },
  ];
  expect(new ShardScan({ ...NEW_HEAD, shard: 0, segments }, false, 0).holes).toHaveLength(holes);
});
