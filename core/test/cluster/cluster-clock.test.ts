import { VirtualClock } from '@robustmq/core/testing';
import { expect, it } from 'vitest';
import { ClusterClock } from '../../src/cluster/cluster-clock.ts';
import { DeletionClock, timeToStore } from '../../src/deletion-clock.ts';

it("a node whose clock is years behind and that has no peers timestamps new records with its data's last-seen time", () => {
  const lastSeen = Date.UTC(2026, 0, 1);
  const behind = Object.assign(new VirtualClock(), { wall: () => 0 });
  const clock = new ClusterClock(new DeletionClock(behind, { lastSeen, maxStepMs: 1000 }));
  expect(timeToStore(clock)).toBe(lastSeen);
});

it('only the node with the skewed clock reports skew', () => {
  const HOUR = 3_600_000;
  const times = [0, 1000, 2 * HOUR];
  const skews = times.map((own, node) => {
    const clock = new ClusterClock(Object.assign(new VirtualClock(), { wall: () => own }));
    for (const before of [1, 0])
      for (const [other, at] of times.entries()) if (other !== node) clock.recordTime(`${other}`, at - before);
    const skewedNodes = [...clock.aheadOfMajority(`${node}`)].filter(([, ms]) => Math.abs(ms) > 1000);
    expect(skewedNodes).toEqual([['2', expect.closeTo(2 * HOUR, -4)]]);
    return clock.skewMs();
  });
  expect(skews).toEqual([undefined, undefined, 2 * HOUR - 1000]);
});

it('a stale timestamp from a departed node is not treated as clock skew', () => {
  const clock = new ClusterClock(new VirtualClock());
  clock.recordTime('2', clock.wall() - 3_600_000);
  expect(clock.skewMs()).toBeUndefined();
});
