import type { Clock } from '@robustmq/core';
import { RateLimiter, sleep } from '@robustmq/core/internal/runtime';

/** Confluent Cloud allows 75, for all clients of a registry together. */
const PER_SECOND = 25;

/** Spreads one node's requests to a source's registry over time. */
export class RequestPacer {
  readonly #clock: Clock;
  readonly #limiter: RateLimiter;
  #heldUntil = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#limiter = new RateLimiter(clock, { rate: PER_SECOND, burst: 1 + PER_SECOND });
  }

  /** Holds back all requests, also those that are already waiting. */
  hold(ms: number): void {
    this.#heldUntil = Math.max(this.#heldUntil, this.#clock.monotonic() + ms);
    // leaves one token for the end of the hold, so that requests do not resume with a burst
    this.#limiter.take(Math.max(0, this.#limiter.available() + (ms * PER_SECOND) / 1000 - 1));
  }

  /** @returns false, without waiting, if requests are held beyond the monotonic time `deadline` */
  async wait(deadline: number, signal: AbortSignal): Promise<boolean> {
    const clock = this.#clock;
    do {
      if (this.#heldUntil > deadline) return false;
      const delayMs = this.#limiter.take(1);
      if (delayMs > 0) await sleep({ clock, signal }, delayMs);
      signal.throwIfAborted();
    } while (this.#heldUntil > clock.monotonic());
    return true;
  }
}
