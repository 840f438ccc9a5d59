import type { Clock, Counter } from '@robustmq/core';

const MINUTE_MS = 60_000;

/** A counter's growth per minute, as an exponentially weighted average over the last minutes, like mosquitto's. */
export class LoadAverage {
  readonly #clock: Clock;
  readonly #counter: Counter;
  readonly #overMs: number;
  #average = 0;
  #at: number;
  #seen = 0;

  constructor(clock: Clock, counter: Counter, minutes: number) {
    this.#clock = clock;
    this.#counter = counter;
    this.#overMs = minutes * MINUTE_MS;
    this.#at = clock.monotonic();
  }

  /** Assumes a constant rate since the previous call. */
  read(): string {
    const now = this.#clock.monotonic();
    const elapsed = now - this.#at;
    if (elapsed > 0) {
      const rate = ((this.#counter.value - this.#seen) * MINUTE_MS) / elapsed;
      this.#average = rate + Math.exp(-elapsed / this.#overMs) * (this.#average - rate);
      this.#at = now;
      this.#seen = this.#counter.value;
    }
    return this.#average.toFixed(2);
  }
}
