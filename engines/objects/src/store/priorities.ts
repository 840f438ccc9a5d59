import { type Clock, StorageError } from '@robustmq/core';
import type { Priority } from './retrying-store.ts';

export interface PrioritySettings {
  readonly hotRequests: number;
  readonly coldRequests: number;
  readonly coldGetsPerSecond: number;
}

/** Maximum number of concurrent housekeeping requests. */
const HOUSEKEEPING_REQUESTS = 4;

/** The size of a client's connection pool. Tables have their own share, so they never take one from the log. */
export function maxConnections(settings: PrioritySettings & { readonly uploads: number }): number {
  return settings.hotRequests + settings.coldRequests + settings.uploads + HOUSEKEEPING_REQUESTS;
}

/** Limits concurrent requests separately for each priority, so that reads of old data do not delay other requests. */
export class Priorities {
  readonly #limits: Readonly<Record<Priority, ConcurrencyLimit>>;
  readonly #coldRateLimiter: RateLimiter;

  constructor(settings: PrioritySettings, clock: Clock) {
    this.#limits = {
      hot: new ConcurrencyLimit(settings.hotRequests),
      cold: new ConcurrencyLimit(settings.coldRequests),
      upkeep: new ConcurrencyLimit(HOUSEKEEPING_REQUESTS),
    };
    this.#coldRateLimiter = new RateLimiter(settings.coldGetsPerSecond, clock);
  }

  /** Runs `request` once the priority has a free slot. @throws ABORTED if `signal` fires first */
  async run<T>(priority: Priority, signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    const limit = this.#limits[priority];
    await limit.enter(signal);
    try {
      if (priority === 'cold') await this.#coldRateLimiter.next(signal);
      return await request();
    } finally {
      limit.leave();
    }
  }
}

class ConcurrencyLimit {
  readonly #limit: number;
  #active = 0;
  readonly #waiting = new Set<() => void>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  enter(signal: AbortSignal): Promise<void> | undefined {
    if (signal.aborted) return Promise.reject(abortedError());
    if (this.#active < this.#limit) {
      this.#active++;
      return undefined;
    }
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiting.delete(enter);
        signal.removeEventListener('abort', onAbort);
      };
      const enter = (): void => {
        leave();
        resolve();
      };
      const onAbort = (): void => {
        leave();
        reject(abortedError());
      };
      this.#waiting.add(enter);
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#active--;
    else next(); // the slot passes directly to the next waiter
  }
}

/** Spaces requests evenly at a maximum rate, and allows a burst of one second's worth after a pause. */
class RateLimiter {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #burstMs: number;
  #nextSlotAt: number;

  constructor(perSecond: number, clock: Clock) {
    this.#clock = clock;
    this.#intervalMs = 1000 / perSecond;
    this.#burstMs = 1000;
    this.#nextSlotAt = clock.monotonic() - this.#burstMs;
  }

  next(signal: AbortSignal): Promise<void> | undefined {
    if (signal.aborted) return Promise.reject(abortedError());
    const now = this.#clock.monotonic();
    this.#nextSlotAt = Math.max(this.#nextSlotAt, now - this.#burstMs) + this.#intervalMs;
    const delay = this.#nextSlotAt - now;
    if (delay <= 0) return undefined;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        timer.cancel();
        reject(abortedError());
      };
      const timer = this.#clock.timer(delay, () => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      });
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }
}

function abortedError(): StorageError {
  return new StorageError('ABORTED', 'The request was aborted before it was sent', { outcome: 'none' });
}
