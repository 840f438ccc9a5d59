import { type EngineHealth, type Metrics, StorageError } from '@robustmq/core';
import { registerPools } from '@robustmq/core/internal/runtime';

/**
 * Above this fraction of the limit, the engine reports memory pressure, and core drops old segments. The pressure ends
 * below `PRESSURE_UNTIL`.
 */
const PRESSURE_FROM = 0.85;
const PRESSURE_UNTIL = 0.75;

interface Waiter {
  readonly bytes: number;
  readonly owner: object;
  readonly resolve: () => void;
  readonly reject: (error: StorageError) => void;
}

/**
 * The memory budget of one instance. Tracks usage, queues writers that wait for capacity, and reports pressure to core.
 */
export class Budget {
  readonly limit: number;
  readonly #headroom: number;
  readonly #health: (report: EngineHealth) => void;
  #used = 0;
  #underPressure = false;
  #waiting: Waiter[] = [];

  /**
   * `headroom` is the most that an allocation can exceed the requested size by, because memory is allocated in slabs.
   */
  constructor(
    limit: number,
    headroom: number,
    instance: string,
    health: (report: EngineHealth) => void,
    metrics: Metrics,
  ) {
    this.limit = limit;
    this.#headroom = headroom;
    this.#health = health;
    registerPools(metrics, `engines.${instance}`, { records: { limit, used: () => this.#used } });
    metrics.gauge('robust_memory_engine_used_bytes', 'Bytes of slabs allocated to segments', () => this.#used, {
      instance,
    });
    metrics.gauge('robust_memory_engine_limit_bytes', 'Maximum bytes that segments may use', () => this.limit, {
      instance,
    });
  }

  get used(): number {
    return this.#used;
  }

  /** For batches, which may need a new slab. */
  hasCapacity(bytes: number): boolean {
    return this.fits(bytes + this.#headroom);
  }

  /** For an allocation of exactly this size. */
  fits(bytes: number): boolean {
    return this.#used + bytes <= this.limit;
  }

  allocate(bytes: number): void {
    this.#used += bytes;
    this.#report();
  }

  release(bytes: number): void {
    this.#used -= bytes;
    this.#wake();
  }

  /** Waiters are served in FIFO order. */
  waitFor(bytes: number, owner: object): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ bytes, owner, resolve, reject });
      this.#report();
    });
  }

  /** Rejects the waiters of one owner, or all waiters. */
  rejectWaiters(error: StorageError, owner?: object): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = owner === undefined ? [] : waiting.filter((waiter) => waiter.owner !== owner);
    for (const waiter of waiting) if (owner === undefined || waiter.owner === owner) waiter.reject(error);
    // removing a large waiter may unblock the small ones behind it
    this.#wake();
  }

  full(where: string): StorageError {
    return new StorageError('BACKPRESSURE', `The memory of the instance is used up (${this.limit} bytes)`, {
      where,
      hint: 'Raise `limitBytes`, shorten retention, or move topics to another engine',
    });
  }

  #wake(): void {
    while (this.#waiting[0] !== undefined && this.hasCapacity(this.#waiting[0].bytes)) this.#waiting.shift()?.resolve();
    this.#report();
  }

  #report(): void {
    // Any waiter counts as pressure, because a large append may be blocked while usage is still far below the limit.
    const isUnderPressure =
      this.#waiting.length > 0 || this.#used > this.limit * (this.#underPressure ? PRESSURE_UNTIL : PRESSURE_FROM);
    if (isUnderPressure === this.#underPressure) return;
    this.#underPressure = isUnderPressure;
    this.#health(
      isUnderPressure
        ? {
            status: 'pressure',
            detail: `${this.#used} of ${this.limit} bytes are used: the oldest segments are being deleted`,
          }
        : { status: 'ok', detail: '' },
    );
  }
}
