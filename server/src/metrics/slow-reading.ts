import type { Clock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

/** Once a read has taken this long, the previous value is too old to report. */
const MAX_STALE_MS = 60_000;

/** A value whose source may be slow or hang. Metrics matter most then, so a scrape waits only briefly for it. */
export class SlowReading<T> {
  /** The result of the last read that finished. */
  value: T | undefined;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #read: () => Promise<T | undefined>;
  #pending: Promise<void> | undefined;
  #startedAt = 0;

  constructor(clock: Clock, timeoutMs: number, read: () => Promise<T | undefined>) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#read = read;
  }

  /** Concurrent scrapes share one read. If it is late, they get the previous value. */
  async refresh(): Promise<void> {
    this.#pending ??= this.#update().finally(() => {
      this.#pending = undefined;
    });
    const elapsedMs = this.#clock.monotonic() - this.#startedAt;
    if (elapsedMs < this.#timeoutMs) await settlesWithin(this.#clock, this.#timeoutMs - elapsedMs, this.#pending);
    else if (elapsedMs >= MAX_STALE_MS) this.value = undefined;
  }

  async #update(): Promise<void> {
    this.#startedAt = this.#clock.monotonic();
    this.value = await this.#read();
  }
}
