import type { Clock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';

/**
 * Whether `promise` resolves within `ms`. A later result is ignored.
 * @throws if it rejects within that time
 * @deprecated Race the promise against `clock.timer`.
 */
export function inTime(clock: Clock, ms: number, promise: Promise<unknown>): Promise<boolean> {
  return settlesWithin(clock, ms, promise);
}
