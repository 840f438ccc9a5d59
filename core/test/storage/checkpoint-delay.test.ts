import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SegmentStats } from '../../src/chain/chain.ts';
import { ShardState } from '../../src/shard/state/shard-state.ts';
import { Checkpoints } from '../../src/shard/write/checkpoints.ts';

/** Returns a function that appends 4 MiB to a segment. Each stored checkpoint is added to `stored`. */
function segment(id, clock, stored) {
  const checkpoint = async ({ at }) => void stored.push(`${id} ${at}`);
  const checkpoints = new Checkpoints(id, { checkpoint, checkpointDelayMs: 2000 }, clock);
  const stats = new SegmentStats();
  return (end) => {
    stats.bytes += 4 * 1024 * 1024;
    checkpoints.storeIfDue(end, new ShardState(), stats, clock.monotonic());
  };
}

test('delayed checkpoints are stored together, only the latest of each segment, and without another append', async () => {
  const clock = new VirtualClock();
  await clock.advance(2000 - (clock.monotonic() % 2000));
  const stored = [];
  const [a, b] = [segment('a', clock, stored), segment('b', clock, stored)];
  a(1);
  await clock.advance(1500);
  a(2);
  b(7);
  await clock.advance(499);
  expect(stored).toEqual([]);
  await clock.advance(1);
  expect(stored).toEqual(['a 2', 'b 7']);
  a(3);
  await clock.advance(10_000);
  expect(stored).toEqual(['a 2', 'b 7', 'a 3']);
});
