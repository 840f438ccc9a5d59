import type { Clock } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';

const MAX_AGE_MS = 300_000;
const MAX_OBJECTS = 20_000;

/** Remembers which pieces of which objects have been downloaded recently, also after their eviction. */
export class DownloadHistory {
  readonly #clock: Clock;
  /** By object and piece, in monotonic ms. */
  readonly #times = lruCache<string, Map<number, number>>(MAX_OBJECTS);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(key: string, pieces: readonly number[]): void {
    const times = this.#times.get(key) ?? new Map<number, number>();
    for (const piece of pieces) times.set(piece, this.#clock.monotonic());
    this.#times.set(key, times);
  }

  has(key: string, piece: number): boolean {
    const time = this.#times.get(key)?.get(piece);
    return time !== undefined && this.#clock.monotonic() - time <= MAX_AGE_MS;
  }

  drop(key: string): void {
    this.#times.delete(key);
  }

  clear(): void {
    this.#times.clear();
  }
}
