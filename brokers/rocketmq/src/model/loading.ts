/**
 * After a start or a failover, a node reads the state of groups from its log. That can take longer than a request is
 * usually retried.
 */
import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { type Clock, RobustError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { RETRY_TIMEOUT_MS } from './dependencies.ts';

const RETRY_MS = 100;

export function withRetries<Result>(
  { clock }: { readonly clock: Clock },
  call: () => Promise<Result>,
): Promise<Result> {
  return retryUntil(clock, clock.monotonic() + RETRY_TIMEOUT_MS, call);
}

/** Retries while the state is loading, until `giveUpAt` or the signal aborts. Then it throws the last error. */
export async function whenLoaded<Result>(
  {
    clock,
    giveUpAt,
    signal,
  }: { readonly clock: Clock; readonly giveUpAt: number; readonly signal?: AbortSignal | undefined },
  call: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isLoading(error) || signal?.aborted || clock.monotonic() + RETRY_MS >= giveUpAt) throw error;
    }
    await sleep({ clock }, RETRY_MS);
  }
}

/** State that another node is loading is reported as NOT_COORDINATOR. */
export function isLoading(error: unknown): boolean {
  return (
    error instanceof RobustError && error.retryable && ['COORDINATOR_LOADING', 'NOT_COORDINATOR'].includes(error.code)
  );
}
