import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { type Clock, RobustError } from '@robustmq/core';

const MOVE_WAIT_MS = 5000;

/**
 * Repeats an idempotent call while its coordinator or shard moves or loads, as for a cluster's first queue. The wait
 * begins at the first failure, because a call to a silent node takes longer than that to fail.
 */
export function retryWhileMoving<T>(clock: Clock, call: () => Promise<T>): Promise<T> {
  return call().catch((error: unknown) => {
    if (!(error instanceof RobustError && error.retryable)) throw error;
    return retryUntil(clock, clock.monotonic() + MOVE_WAIT_MS, call);
  });
}
