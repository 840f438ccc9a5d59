/** Exponential backoff: the delay doubles after each attempt, up to a maximum. The caller does the waiting. */
export class Backoff {
  readonly #firstMs: number;
  readonly #maxMs: number;
  #delayMs: number;

  constructor(firstMs: number, maxMs: number) {
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
    this.#delayMs = firstMs;
  }

  /** Returns the delay before the next attempt. `maxMs` replaces the maximum for the delay after it. */
  next(maxMs: number = this.#maxMs): number {
    const delayMs = this.#delayMs;
    this.#delayMs = Math.min(2 * delayMs, maxMs);
    return delayMs;
  }

  /** Starts again from the first delay, after a success. */
  reset(): void {
    this.#delayMs = this.#firstMs;
  }
}
