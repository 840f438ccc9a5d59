import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { MemoryEntries } from '../src/topology/memory-entries.ts';

test("a restarted node gets the entries although the first calls used its predecessor's connection", async () => {
  const call = vi
    .fn()
    .mockRejectedValueOnce(new Error('closed'))
    .mockRejectedValueOnce(new Error('closed'))
    .mockResolvedValue(true);
  const entries = new MemoryEntries({ set() {} }, { call, isUnresponsive: () => true }, new SeededRandom(1));
  entries.set('queue', { kind: 'queue' });
  const clock = new VirtualClock();
  void entries.resync(3, clock);
  for (let step = 0; step < 20; step++) await clock.advance(50);
  expect(call.mock.calls.map(([, , { news }]) => news.length)).toEqual([3, 3, 3]);
});
