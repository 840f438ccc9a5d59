import { type Clock, StorageError, type Timer } from '@robustmq/core';
import { RateLimiter } from '@robustmq/core/internal/runtime';
import { PROBE_REQUESTS } from './probe.ts';
import type { Priority } from './retrying-options.ts';

/** The billing category of a request. Deletes and aborts are free. */
export type RequestKind = 'put' | 'get';

export interface BudgetSettings {
  readonly putsPerHour?: number;
  readonly getsPerHour?: number;
}

const HOUR_MS = 3_600_000;
/** A request is billed when it arrives, which is at most this long after the budget admitted it. */
const SLACK_MS = 60_000;
/** The fraction of an hour's requests that may be made in a burst after an idle period. */
const BURST_FRACTION = 0.1;
/**
 * The tokens that a process starts with. It does not know what the previous process spent, so starting with more would
 * give a node in a restart loop a full burst each time. The puts cover the probe, a new store's marker and the first
 * object. The gets cover reading the marker, and taking and releasing the lease.
 */
export const START_REQUESTS: Readonly<Record<RequestKind, number>> = { put: PROBE_REQUESTS + 2, get: 32 };
/** Housekeeping leaves this fraction of the burst for other requests. */
const RESERVED_FROM_HOUSEKEEPING = 0.25;
const PRIORITIES: readonly Priority[] = ['hot', 'cold', 'upkeep'];

/**
 * Limits the requests of one process with token buckets. The burst plus one hour's refill equals the configured budget,
 * so the store never receives more than that in any one-hour window. The budget is not persisted, so each restart
 * within the hour may add `START_REQUESTS`. Waiters are served in FIFO order by priority: live data, then archived
 * data, then housekeeping.
 */
export class RequestBudget {
  readonly #queues: Readonly<Record<RequestKind, RequestQueue | undefined>>;

  constructor(settings: BudgetSettings, clock: Clock) {
    const queue = (perHour: number | undefined, atStart: number) =>
      perHour === undefined ? undefined : new RequestQueue(perHour, atStart, clock);
    this.#queues = {
      put: queue(settings.putsPerHour, START_REQUESTS.put),
      get: queue(settings.getsPerHour, START_REQUESTS.get),
    };
  }

  /** Resolves when the request may be made, and counts it. @throws ABORTED, CLOSED */
  take(kind: RequestKind, priority: Priority, signal?: AbortSignal): Promise<void> | undefined {
    return this.#queues[kind]?.take(priority, signal);
  }

  /** How long a request for live data would have to wait now, in ms. */
  delayMs(kind: RequestKind): number {
    return this.#queues[kind]?.delayMs() ?? 0;
  }

  /** The number of requests that may be made right now, or Infinity without a budget. */
  left(kind: RequestKind): number {
    return this.#queues[kind]?.left() ?? Number.POSITIVE_INFINITY;
  }

  /** The number of requests that may be made in a burst after an idle period, or Infinity without a budget. */
  burst(kind: RequestKind): number {
    return this.#queues[kind]?.burst ?? Number.POSITIVE_INFINITY;
  }

  close(): void {
    for (const queue of Object.values(this.#queues)) queue?.close();
  }
}

interface Waiter {
  resolve(): void;
  reject(error: StorageError): void;
}

/** The requests of one kind that wait for the budget. */
class RequestQueue {
  readonly burst: number;
  readonly #clock: Clock;
  readonly #limiter: RateLimiter;
  readonly #waiting: Readonly<Record<Priority, Set<Waiter>>> = { hot: new Set(), cold: new Set(), upkeep: new Set() };
  #timer: Timer | undefined;
  #closed = false;

  constructor(perHour: number, atStart: number, clock: Clock) {
    this.#clock = clock;
    this.burst = Math.max(1, Math.floor(perHour * BURST_FRACTION));
    this.#limiter = new RateLimiter(clock, {
      rate: perHour - this.burst,
      intervalMs: HOUR_MS + SLACK_MS,
      burst: this.burst,
      initial: atStart,
    });
  }

  take(priority: Priority, signal: AbortSignal | undefined): Promise<void> | undefined {
    if (this.#closed) return Promise.reject(closedError());
    if (signal?.aborted === true) return Promise.reject(abortedError());
    if (this.#limiter.available() >= this.#minTokens(priority) && this.#isNext(priority)) {
      this.#limiter.take(1);
      return undefined;
    }
    return new Promise((resolve, reject) => {
      const queue = this.#waiting[priority];
      const leave = (): void => {
        queue.delete(waiting);
        signal?.removeEventListener('abort', onAbort);
      };
      const onAbort = (): void => {
        leave();
        reject(abortedError());
        this.#scheduleTimer();
      };
      const waiting: Waiter = {
        resolve: () => {
          leave();
          resolve();
        },
        reject: (error) => {
          leave();
          reject(error);
        },
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      queue.add(waiting);
      this.#scheduleTimer();
    });
  }

  delayMs(): number {
    return Math.ceil(this.#limiter.delayMs(this.#minTokens('hot') + this.#waiting.hot.size));
  }

  left(): number {
    return Math.floor(this.#limiter.available());
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const priority of PRIORITIES)
      for (const waiting of [...this.#waiting[priority]]) waiting.reject(closedError());
  }

  /** The tokens that must be available before a request of this priority may take one. */
  #minTokens(priority: Priority): number {
    return priority === 'upkeep' ? 1 + Math.floor(this.burst * RESERVED_FROM_HOUSEKEEPING) : 1;
  }

  #isNext(priority: Priority): boolean {
    return PRIORITIES.slice(0, PRIORITIES.indexOf(priority) + 1).every((before) => this.#waiting[before].size === 0);
  }

  /** Sets the timer for the first waiter in line. A later request with a higher priority may become the first. */
  #scheduleTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const priority = PRIORITIES.find((one) => this.#waiting[one].size > 0);
    if (priority === undefined || this.#closed) return;
    const delay = this.#limiter.delayMs(this.#minTokens(priority));
    this.#timer = this.#clock.timer(Math.ceil(delay), () => {
      this.#serve();
      this.#scheduleTimer();
    });
  }

  #serve(): void {
    for (const priority of PRIORITIES) {
      for (const waiting of [...this.#waiting[priority]]) {
        // a lower priority never overtakes a higher one
        if (this.#limiter.available() < this.#minTokens(priority)) return;
        this.#limiter.take(1);
        waiting.resolve();
      }
    }
  }
}

function closedError(): StorageError {
  return new StorageError('CLOSED', 'The engine is closed', { outcome: 'none' });
}

function abortedError(): StorageError {
  return new StorageError('ABORTED', 'The request was aborted before the budget allowed it', { outcome: 'none' });
}
