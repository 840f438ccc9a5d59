import type { Clock } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

/** 25 requests a second. Confluent Cloud allows 75, for all clients of a registry together. */
const INTERVAL_MS = 40;
const BURST = 25;

/** Spreads one node's requests to a source's registry over time. */
export class RequestPacer {
  readonly #clock: Clock;
  #nextAt = Number.NEGATIVE_INFINITY;
  #heldUntil = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Holds back all requests, also those that are already waiting. */
  hold(ms: number): void {
    this.#heldUntil = Math.max(this.#heldUntil, this.#clock.monotonic() + ms);
  }

  /** @returns false, without waiting, if requests are held beyond the monotonic time `deadline` */
  async wait(deadline: number, signal: AbortSignal): Promise<boolean> {
    const clock = this.#clock;
    do {
      if (this.#heldUntil > deadline) return false;
      const now = clock.monotonic();
      this.#nextAt = Math.max(this.#nextAt + INTERVAL_MS, now - BURST * INTERVAL_MS, this.#heldUntil);
      if (this.#nextAt > now) await sleep({ clock, signal }, this.#nextAt - now);
      signal.throwIfAborted();
    } while (this.#heldUntil > clock.monotonic());
    return true;
  }
}
