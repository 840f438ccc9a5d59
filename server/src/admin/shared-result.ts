import type { Clock } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

/** A result is reused for this multiple of the time that it took, so that a small node always gives fresh figures. */
const REUSE_FACTOR = 10;
const MAX_REUSE_MS = 1500;
/** For callers that accept older figures: an expensive result then outlasts several polls. */
const STALE_FACTOR = 100;
const MAX_STALE_MS = 10_000;

/** Lets concurrent and frequent callers share the result of an expensive read. */
export class SharedResult<T> {
  readonly #clock: Clock;
  readonly #read: () => Promise<T>;
  #last: { readonly result: Promise<T>; until: number; staleUntil: number } | undefined;

  constructor(clock: Clock, read: () => Promise<T>) {
    this.#clock = clock;
    this.#read = read;
  }

  /** The result that {@link get} would reuse, if there is one. */
  get reusable(): Promise<T> | undefined {
    return this.#last !== undefined && this.#clock.monotonic() < this.#last.until ? this.#last.result : undefined;
  }

  get({ mayBeStale = false }: { readonly mayBeStale?: boolean } = {}): Promise<T> {
    const began = this.#clock.monotonic();
    if (this.#last !== undefined && began < this.#last[mayBeStale ? 'staleUntil' : 'until']) return this.#last.result;
    const last = { result: this.#read(), until: Number.POSITIVE_INFINITY, staleUntil: Number.POSITIVE_INFINITY };
    this.#last = last;
    last.result.then(
      () => {
        const now = this.#clock.monotonic();
        last.until = now + Math.min(REUSE_FACTOR * (now - began), MAX_REUSE_MS);
        last.staleUntil = now + Math.min(STALE_FACTOR * (now - began), MAX_STALE_MS);
      },
      () => {
        last.until = began;
        last.staleUntil = began;
      },
    );
    return last.result;
  }

  /** The result of a read that begins after this call. Reads are no more frequent than with {@link get}. */
  async next(): Promise<T> {
    const last = this.#last;
    await last?.result.catch(() => {}); // its own callers get the error
    const leftMs = (last?.until ?? 0) - this.#clock.monotonic();
    if (leftMs > 0) await sleep({ clock: this.#clock }, leftMs);
    if (this.#last === last) this.clear();
    return this.get();
  }

  clear(): void {
    this.#last = undefined;
  }
}
