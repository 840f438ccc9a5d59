import { type Clock, StorageError } from '@robustmq/core';
import { RateLimiter, sleep } from '@robustmq/core/internal/runtime';
import type { ByteThrottle } from '../replica/replica.ts';

/** How long appends count as slow after a slow one was observed. */
const SLOW_FOR_MS = 1000;

export interface ThrottleOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly bytesPerSecond: number;
  readonly slowAppendMs: number;
  /** Resolves when the appends currently waiting for the local disk are synced. */
  synced(): Promise<void>;
}

/** Limits the rate of background work, and halves the rate while appends are slow. @throws CLOSED */
export function throttle(options: ThrottleOptions): ByteThrottle {
  const { clock, signal, bytesPerSecond, slowAppendMs, synced } = options;
  let slowAt = Number.NEGATIVE_INFINITY;
  const limiter = new RateLimiter(clock, { rate: bytesPerSecond, burst: 0 });
  return async (bytes) => {
    // measured here, so that the append path has no measurement overhead
    const began = clock.monotonic();
    await synced();
    const now = clock.monotonic();
    if (now - began > slowAppendMs) slowAt = now;
    const cost = now - slowAt < SLOW_FOR_MS ? 2 * bytes : bytes;
    const freeAt = began + limiter.take(cost, began);
    await sleep(options, Math.max(0, freeAt - now));
    if (signal.aborted) throw new StorageError('CLOSED', 'The engine is closed');
  };
}
