import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it } from 'vitest';
import { ThreadWatch } from '../../src/raft/thread-watch.ts';

it('a thread counts as blocked from its fifth missed heartbeat until its next one', async () => {
  const clock = new VirtualClock();
  const watch = new ThreadWatch(clock);
  watch.beat();
  await clock.advance(4500);
  expect(watch.isBlocked).toBe(false);
  await clock.advance(1000);
  expect(watch.isBlocked).toBe(true);
  watch.beat();
  expect(watch.isBlocked).toBe(false);
});
