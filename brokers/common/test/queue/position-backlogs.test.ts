import { type Shard, StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { backlogsAt, type PositionInShard } from '../../src/queue/position-backlogs.ts';

const OFFSETS = { logStart: 0, lastStable: 10, committed: 10, epoch: 1 };

test('a store that does not answer delays the counts by one timeout, however many shards it has', async () => {
  const clock = new VirtualClock();
  const asked = Promise.withResolvers<void>();
  const read = vi.fn(() => new Promise<never>(() => asked.resolve()));
  const all = Array.from({ length: 40 }, () => positionAt(4, { read }));
  const counted = vi.fn();
  void backlogsAt(clock, all).then(counted);
  await asked.promise;
  await clock.advance(2000);
  expect(counted).toHaveBeenCalledWith(Array(40).fill(9));
  expect(read).toHaveBeenCalledTimes(16);
});

test('only the first 16 shards with a backlog are read, and an unavailable one has no count', async () => {
  const read = async () => ({ chunks: [], aborted: [], next: 10, offsets: OFFSETS });
  const all = [
    positionAt(4, { offsets: () => Promise.reject(new StorageError('TIMEOUT', 'no answer')) }),
    positionAt(10, { read }),
    ...Array.from({ length: 17 }, () => positionAt(4, { read })),
  ];
  expect(await backlogsAt(new VirtualClock(), all)).toEqual([undefined, 3, ...Array(16).fill(3), 9]);
});

/** Three messages below `next` are unfinished. */
function positionAt(next: number, methods: Partial<Shard>): PositionInShard {
  const shard = { topic: { settings: {} }, offsets: async () => OFFSETS, ...methods } as Shard;
  return { shard, position: { next, taken: 1, available: 1, dying: 1 } };
}
