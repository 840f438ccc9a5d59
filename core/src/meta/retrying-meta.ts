import { Backoff } from '../runtime/async/backoff.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import type { Meta, MetaCommitResult, MetaEntry, MetaMutation } from './port.ts';
import { rowsOf } from './rows-of.ts';

/** Mutations per round trip. Meta limits the size of each mutation, and expects callers to split large sets. */
const COMMIT_BATCH_SIZE = 200;
const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 1000;
/** Half of the time for which Meta remembers the result of a mutation. */
const TRUST_REJECTION_MS = 300_000;

/**
 * Meta for engines. A call with an unknown outcome is retried with the same id until the outcome is known or the engine
 * closes. A lost reply is therefore never treated as a rejection, and no data is deleted that may have become
 * referenced. A commit that is rejected only after minutes of retries throws META_UNAVAILABLE with an unknown outcome,
 * because Meta may have forgotten that it applied an earlier attempt.
 */
export class RetryingMeta {
  readonly #meta: Meta;
  readonly #clock: Clock;
  readonly #wakers = new Set<() => void>();
  #closed = false;

  constructor(meta: Meta, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
  }

  get(key: string): Promise<MetaEntry | undefined> {
    return this.retry(() => this.#meta.get(key));
  }

  list(options: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    return this.retry(() => this.#meta.list(options));
  }

  /** All rows with `prefix`, page by page. Concurrent changes may or may not be seen. */
  rows(prefix: string, after?: string): AsyncGenerator<MetaEntry> {
    return rowsOf(this, prefix, after);
  }

  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return this.#retryCommit(
      () => this.#meta.commit(mutation),
      ({ ok }) => ok,
    );
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const results: MetaCommitResult[] = [];
    for (let at = 0; at < mutations.length; at += COMMIT_BATCH_SIZE) {
      const some = mutations.slice(at, at + COMMIT_BATCH_SIZE);
      const call = (): Promise<readonly MetaCommitResult[]> => this.#meta.commitEach(some);
      results.push(...(await this.#retryCommit(call, (each) => each.every(({ ok }) => ok))));
    }
    return results;
  }

  /** Pending calls fail with CLOSED and an unknown outcome. */
  close(): void {
    this.#closed = true;
    for (const wake of this.#wakers) wake();
  }

  /** Retries any other idempotent call that depends on Meta. */
  async retry<T>(call: () => Promise<T>): Promise<T> {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    for (;;) {
      if (this.#closed) throw closedError();
      try {
        return await call();
      } catch (error) {
        if (this.#closed) throw closedError(error);
        if (isStorageError(error) && !error.retryable) throw error;
        await this.#pause(backoff.next());
      }
    }
  }

  async #retryCommit<T>(call: () => Promise<T>, isApplied: (result: T) => boolean): Promise<T> {
    const startedAt = this.#clock.monotonic();
    let attempts = 0;
    const result = await this.retry(() => {
      attempts++;
      return call();
    });
    if (isApplied(result) || attempts === 1 || this.#clock.monotonic() - startedAt < TRUST_REJECTION_MS) return result;
    throw new StorageError('META_UNAVAILABLE', 'Meta was away for too long to tell whether a commit was applied', {
      outcome: 'unknown',
    });
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#wakers.delete(wake);
        resolve();
      };
      const timer = this.#clock.timer(delayMs, wake);
      this.#wakers.add(wake);
    });
  }
}

function closedError(cause?: unknown): StorageError {
  return new StorageError('CLOSED', 'The engine is closed', { outcome: 'unknown', cause });
}
