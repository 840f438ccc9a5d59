import { SeededRandom } from '@robustmq/core/internal/testing';

/**
 * Injects latency and lost requests or replies between a test engine and its simulated storage. Reproducible from a
 * seed.
 */
export class FlakyNetwork {
  readonly #random: SeededRandom;
  readonly #lossRate: number;

  constructor(seed: number, lossRate: number) {
    this.#random = new SeededRandom(seed);
    this.#lossRate = lossRate;
  }

  /** Reorders calls: most take one or two event loop iterations, and some take many. */
  async transmit<T>(call: () => T | Promise<T>): Promise<T> {
    const roll = this.#random.next();
    await this.#randomDelay();
    if (roll < this.#lossRate) throw new Error('the request was lost');
    const value = await call();
    await this.#randomDelay();
    if (roll > 1 - this.#lossRate) throw new Error('the reply was lost');
    return value;
  }

  next(): number {
    return this.#random.next();
  }

  async #randomDelay(): Promise<void> {
    const drawn = this.#random.next();
    for (let left = drawn < 0.9 ? Math.floor(drawn * 3) : 12; left > 0; left--)
      await new Promise((resolve) => setImmediate(resolve));
  }
}
