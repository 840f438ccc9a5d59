import { isStorageError } from '../runtime/errors.ts';

const BACKOFF = { firstMs: 10_000, maxMs: 600_000 };
/** For transient errors, such as a store that is briefly unavailable. */
const SHORT_BACKOFF = { firstMs: 1000, maxMs: 30_000 };

interface Backoff {
  readonly until: number;
  readonly delayMs: number;
  readonly wasWoken: boolean;
}

/** Exponential backoff by key, so that a failing operation is retried occasionally instead of in every round. */
export class Backoffs {
  readonly #entries = new Map<string, Backoff>();

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  has(key: string, now: number): boolean {
    return now < (this.#entries.get(key)?.until ?? 0);
  }

  /** When the backoff ends, on the clock passed to {@link add}. 0 if there is none. */
  until(key: string): number {
    return this.#entries.get(key)?.until ?? 0;
  }

  /** @param error the reason why the operation failed */
  add(key: string, now: number, error: unknown): void {
    const { firstMs, maxMs } = isStorageError(error) && error.retryable ? SHORT_BACKOFF : BACKOFF;
    const { delayMs: before = 0, wasWoken = false } = this.#entries.get(key) ?? {};
    const delayMs = Math.min(Math.max(2 * before, firstMs), maxMs);
    this.#entries.set(key, { until: now + delayMs, delayMs, wasWoken });
  }

  /**
   * Ends a backoff early because its cause is reported to be gone. This works once per key: if the operation still
   * fails, later backoffs run in full.
   * @returns whether the backoff was ended
   */
  wake(key: string): boolean {
    const backoff = this.#entries.get(key);
    if (backoff === undefined || backoff.wasWoken) return false;
    this.#entries.set(key, { ...backoff, until: 0, wasWoken: true });
    return true;
  }

  /** Drops all entries except those for `keys`. */
  keepOnly(keys: ReadonlySet<string>): void {
    for (const key of this.#entries.keys()) if (!keys.has(key)) this.#entries.delete(key);
  }
}
