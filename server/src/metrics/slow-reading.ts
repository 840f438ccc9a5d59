import type { Clock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';
import type { PrometheusMetrics } from './prometheus.ts';

/** Once a read has taken this long, the previous value is too old to report. */
const MAX_STALE_MS = 60_000;

export interface SlowReading<T> {
  /** The result of the last read that finished. */
  value: T | undefined;
}

/**
 * Reads a value before each scrape from a source that may be slow or hang. Metrics matter most then, so after
 * `timeoutMs` the scrape continues with the previous value. Concurrent scrapes share one read.
 */
export function addSlowReading<T>(
  metrics: PrometheusMetrics,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
  read: () => Promise<T | undefined>,
): Readonly<SlowReading<T>> {
  const reading: SlowReading<T> = { value: undefined };
  let pending: Promise<void> | undefined;
  let startedAt = 0;

  const update = async (): Promise<void> => {
    startedAt = clock.monotonic();
    reading.value = await read();
  };
  metrics.beforeScrape(async () => {
    pending ??= update().finally(() => {
      pending = undefined;
    });
    const elapsedMs = clock.monotonic() - startedAt;
    if (elapsedMs < timeoutMs) await settlesWithin(clock, timeoutMs - elapsedMs, pending);
    else if (elapsedMs >= MAX_STALE_MS) reading.value = undefined;
  });
  return reading;
}
