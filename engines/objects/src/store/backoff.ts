import type { Clock, Random } from '@robustmq/core';
import { Backoff, sleep } from '@robustmq/core/internal/runtime';

const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 3000;
/** The retry timeout for denials that an operator has to fix. It is shorter than the timeout for an outage. */
export const DENIED_TIMEOUT_MS: number = 5000;

/**
 * Exponential backoff between the attempts of one request, with jitter so that requests that failed together do not
 * retry together.
 */
export class RequestBackoff {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #timeoutMs: number;
  readonly #since: number;
  readonly #backoff = new Backoff(FIRST_DELAY_MS, MAX_DELAY_MS);

  constructor(clock: Clock, random: Random, timeoutMs: number) {
    this.#clock = clock;
    this.#random = random;
    this.#timeoutMs = timeoutMs;
    this.#since = clock.monotonic();
  }

  get elapsedMs(): number {
    return this.#clock.monotonic() - this.#since;
  }

  /** @returns false, without further waiting, if the timeout has passed or `signal` aborts */
  async wait(signal: AbortSignal): Promise<boolean> {
    if (this.elapsedMs >= this.#timeoutMs) return false;
    const delay = Math.max(1, this.#backoff.next() * this.#random.next());
    await sleep({ clock: this.#clock, signal }, delay);
    return !signal.aborted;
  }
}
