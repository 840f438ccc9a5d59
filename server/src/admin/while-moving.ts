import { retryUntil } from '@robustmq/broker-common/internal';
import type { Clock } from '@robustmq/core';

const MOVE_WAIT_MS = 5000;

/** Repeats an idempotent call while its coordinator or shard moves or loads, as for a cluster's first queue. */
export function retryWhileMoving<T>(clock: Clock, call: () => Promise<T>): Promise<T> {
  return retryUntil(clock, clock.monotonic() + MOVE_WAIT_MS, call);
}
