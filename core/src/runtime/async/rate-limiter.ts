import type { Clock } from '../world.ts';

export interface RateLimit {
  /** The tokens that are added in each interval, evenly. */
  readonly rate: number;
  /** One second by default. */
  readonly intervalMs?: number;
  /** The most tokens that accumulate while idle. One interval's worth by default. */
  readonly burst?: number;
  /** The tokens at the start. A full burst by default. */
  readonly initial?: number;
}

/**
 * A token bucket that can go into debt, so that an amount larger than the burst is delayed instead of refused. Callers
 * that wait as long as `take` says proceed in the order of their calls. It sets no timers and allocates nothing.
 */
export class RateLimiter {
  readonly #burst: number;
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #rate: number;
  readonly #intervalMs: number;
  /** As of `#refilledAt`. Negative while in debt. */
  #tokens: number;
  #refilledAt: number;

  constructor(clock: Pick<Clock, 'monotonic'>, { rate, intervalMs = 1000, burst = rate, initial = burst }: RateLimit) {
    this.#burst = burst;
    this.#clock = clock;
    this.#rate = rate;
    this.#intervalMs = intervalMs;
    this.#tokens = Math.min(initial, burst);
    this.#refilledAt = clock.monotonic();
  }

  /** The tokens available now. Negative while in debt. */
  available(): number {
    this.#refill(this.#clock.monotonic());
    return this.#tokens;
  }

  /** How long `take(count)` would tell its caller to wait. */
  delayMs(count: number): number {
    return this.#msToEarn(count - this.available());
  }

  /** The monotonic time from which there is no debt. It is not in the future if there is none. */
  get paidAt(): number {
    return this.#refilledAt + this.#msToEarn(-this.#tokens);
  }

  /**
   * Takes tokens, on credit if necessary.
   * @param at the monotonic time of the use, which must not be in the future
   * @returns how many ms after `at` the debt is paid
   */
  take(count: number, at: number = this.#clock.monotonic()): number {
    this.#refill(at);
    this.#tokens -= count;
    return this.#tokens >= 0 ? 0 : this.#refilledAt - at + this.#msToEarn(-this.#tokens);
  }

  #refill(at: number): void {
    if (at <= this.#refilledAt) return;
    this.#tokens = Math.min(this.#burst, this.#tokens + ((at - this.#refilledAt) * this.#rate) / this.#intervalMs);
    this.#refilledAt = at;
  }

  #msToEarn(tokens: number): number {
    return tokens <= 0 ? 0 : (tokens * this.#intervalMs) / this.#rate;
  }
}
