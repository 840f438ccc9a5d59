import { type Clock, describeError, type EngineHealth, type StorageError, type Timer } from '@robustmq/core';
import { Backoff } from '@robustmq/core/internal/runtime';
import type { StoreErrorKind } from './port.ts';

/**
 * Groups of requests that fail and recover together. For example, a user who may not write may still be able to read.
 */
export type Access = 'read' | 'write' | 'list' | 'delete';

export interface StoreHealthOptions {
  readonly clock: Clock;
  report(health: EngineHealth): void;
  /** A store that only refuses deletions still works. Called with undefined once it has accepted that deletion. */
  undeletable?(error: StorageError | undefined): void;
  /** Makes one cheap request of this kind; resolves when the store served it. */
  check(access: Access): Promise<unknown>;
}

const FIRST_CHECK_MS = 2000;
const MAX_CHECK_MS = 15_000;

/** Errors that concern the whole store rather than one object or request. */
const STORE_WIDE_ERRORS: ReadonlySet<StoreErrorKind> = new Set([
  'slow-down',
  'unreachable',
  'timeout',
  'server',
  'not-active',
  'read-only',
  'full',
  'denied',
  'credentials',
  'expired',
  'clock-skew',
  'gone',
  'no-bucket',
  'wrong-region',
  'refused',
]);

/**
 * Derives the store's health from its responses. While something is failing, the store is checked periodically, so that
 * an idle node also notices the recovery.
 */
export class StoreHealth {
  readonly #options: StoreHealthOptions;
  readonly #errors = new Map<Access, StorageError>();
  #undeletableKey: string | undefined;
  #reported: string | undefined;
  #timer: Timer | undefined;
  #checking = false;
  readonly #backoff = new Backoff(FIRST_CHECK_MS, MAX_CHECK_MS);
  #closed = false;

  constructor(options: StoreHealthOptions) {
    this.#options = options;
  }

  recordSuccess(access: Access, key?: string): void {
    if (access === 'delete' && key !== undefined && key === this.#undeletableKey) {
      this.#undeletableKey = undefined;
      this.#options.undeletable?.(undefined);
    }
    if (!this.#errors.delete(access)) return;
    this.#report();
    // other kinds of access may have recovered too, and may not be used for a long time, so check them soon
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#backoff.reset();
    this.#scheduleCheck();
  }

  /** Records a request that has failed after all retries, or because the store is full. */
  recordFailure(access: Access, trouble: StoreErrorKind, error: StorageError, key?: string): void {
    if (!STORE_WIDE_ERRORS.has(trouble) || this.#closed) return;
    if (access === 'delete' && (trouble === 'denied' || trouble === 'refused')) {
      this.recordSuccess(access);
      if (this.#undeletableKey === undefined) this.#options.undeletable?.(error);
      this.#undeletableKey = key;
      return;
    }
    this.#errors.set(access, error);
    this.#report();
    this.#scheduleCheck();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #report(): void {
    const errors = [...this.#errors.values()];
    const [worst = errors[0]] = errors.filter(({ code }) => code !== 'DISK_FULL');
    const health: EngineHealth =
      worst === undefined
        ? { status: 'ok', detail: '' }
        : { status: worst.code === 'DISK_FULL' ? 'full' : 'failed', detail: describeError(worst) };
    const summary = `${health.status} ${health.detail}`;
    if (summary === this.#reported) return;
    this.#reported = summary;
    if (health.status === 'ok') this.#backoff.reset();
    this.#options.report(health);
  }

  #scheduleCheck(): void {
    if (this.#timer !== undefined || this.#checking || this.#closed || this.#errors.size === 0) return;
    this.#timer = this.#options.clock.timer(this.#backoff.next(), () => {
      this.#timer = undefined;
      void this.#check();
    });
  }

  async #check(): Promise<void> {
    this.#checking = true;
    // the requests report their own results
    await Promise.allSettled([...this.#errors.keys()].map((access) => this.#options.check(access)));
    this.#checking = false;
    this.#scheduleCheck();
  }
}
