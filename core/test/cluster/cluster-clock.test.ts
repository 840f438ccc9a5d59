import { VirtualClock } from '@robustmq/core/testing';
import { expect, it } from 'vitest';
import { ClusterClock } from '../../src/cluster/cluster-clock.ts';
import { DeletionClock, datedTime } from '../../src/deletion-clock.ts';

it('a node that starts years behind and has heard of no other dates new records by when its data was in use last', () => {
  const lastSeen = Date.UTC(2026, 0, 1);
  const behind = Object.assign(new VirtualClock(), { wall: () => 0 });
  const clock = new ClusterClock(new DeletionClock(behind, { lastSeen, maxStepMs: 1000 }));
  expect(datedTime(clock)).toBe(lastSeen);
});

it('a node whose clock is off says so, and the others do not', () => {
  const HOUR = 3_600_000;
  const times = [0, 1000, 2 * HOUR];
  const offs = times.map((own, node) => {
    const clock = new ClusterClock(Object.assign(new VirtualClock(), { wall: () => own }));
    for (const before of [1, 0])
      for (const [other, at] of times.entries()) if (other !== node) clock.recordTime(`${other}`, at - before);
    const far = [...clock.aheadOfMajority(`${node}`)].filter(([, ms]) => Math.abs(ms) > 1000);
    expect(far).toEqual([['2', expect.closeTo(2 * HOUR, -4)]]);
    return clock.offMs();
  });
  expect(offs).toEqual([undefined, undefined, 2 * HOUR - 1000]);
});

it('what a node said before it went away says nothing of clocks', () => {
  const clock = new ClusterClock(new VirtualClock());
  clock.recordTime('2', clock.wall() - 3_600_000);
  expect(clock.offMs()).toBeUndefined();
});
