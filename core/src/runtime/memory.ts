import { Condition } from './async/condition.ts';

/**
 * A share of the node's memory budget, for bytes that many owners hold temporarily. Code that accepts external input
 * reserves the bytes here first, and stops reading its socket while the share is exhausted.
 */
export class MemoryShare {
  readonly name: string;
  readonly limit: number;
  #used = 0;
  #peak = 0;
  readonly #released = new Condition();

  constructor(name: string, limit: number) {
    this.name = name;
    this.limit = limit;
  }

  get used(): number {
    return this.#used;
  }

  get peak(): number {
    return this.#peak;
  }

  get waiting(): number {
    return this.#released.waiting;
  }

  /** Reserves the bytes if they fit, or if nothing else is held, so that a single large request can always proceed. */
  tryTake(bytes: number): boolean {
    if (this.#used > 0 && this.#used + bytes > this.limit) return false;
    this.take(bytes);
    return true;
  }

  /** Counts the bytes even if they exceed the limit. */
  take(bytes: number): void {
    this.#used += bytes;
    if (this.#used > this.#peak) this.#peak = this.#used;
  }

  /** Resolves when `bytes` fit, or when any bytes are released. Call {@link tryTake} again then. */
  waitForCapacity(bytes = 1): Promise<void> {
    if (this.#used === 0 || this.#used + bytes <= this.limit) return Promise.resolve();
    return this.#released.wait();
  }

  give(bytes: number): void {
    if (bytes > this.#used) throw new Error(`memory share ${this.name}: ${bytes} bytes given back, ${this.#used} held`);
    this.#used -= bytes;
    this.#released.notifyAll();
  }
}
