import type { Clock } from '@robustmq/core';

/** A result is reused for this multiple of the time that it took, so that a small node always gives fresh figures. */
const REUSE_FACTOR = 10;
const MAX_REUSE_MS = 1500;

/** Lets concurrent and frequent callers share the result of an expensive read. */
export class SharedResult<T> {
  readonly #clock: Clock;
  readonly #read: () => Promise<T>;
  #last: { readonly result: Promise<T>; until: number } | undefined;

  constructor(clock: Clock, read: () => Promise<T>) {
    this.#clock = clock;
    this.#read = read;
  }

  get(): Promise<T> {
    const began = this.#clock.monotonic();
    if (this.#last !== undefined && began < this.#last.until) return this.#last.result;
    const last = { result: this.#read(), until: Number.POSITIVE_INFINITY };
    this.#last = last;
    last.result.then(
      () => {
        const now = this.#clock.monotonic();
        last.until = now + Math.min(REUSE_FACTOR * (now - began), MAX_REUSE_MS);
      },
      () => {
        last.until = began;
      },
    );
    return last.result;
  }

  clear(): void {
    this.#last = undefined;
  }
}
