import { type Clock, StorageError } from '@robustmq/core';
import { Semaphore, sleep } from '@robustmq/core/internal/runtime';
import type { Priority } from './retrying-options.ts';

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
  readonly #limits: Readonly<Record<Priority, Semaphore>>;
  readonly #coldRateLimiter: RateLimiter;

  constructor(settings: PrioritySettings, clock: Clock) {
    this.#limits = {
      hot: new Semaphore(settings.hotRequests),
      cold: new Semaphore(settings.coldRequests),
      upkeep: new Semaphore(HOUSEKEEPING_REQUESTS),
    };
    this.#coldRateLimiter = new RateLimiter(settings.coldGetsPerSecond, clock);
  }

  /** Runs `request` once the priority has a free slot. @throws ABORTED if `signal` fires first */
  async run<T>(priority: Priority, signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    let isSent = false;
    const send = async (): Promise<T> => {
      if (priority === 'cold') await this.#coldRateLimiter.next(signal);
      isSent = true;
      return await request();
    };
    try {
      return await this.#limits[priority].run(send, signal);
    } catch (error) {
      if (isSent) throw error;
      throw new StorageError('ABORTED', 'The request was aborted before it was sent', { outcome: 'none' });
    }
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

  async next(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const now = this.#clock.monotonic();
    this.#nextSlotAt = Math.max(this.#nextSlotAt, now - this.#burstMs) + this.#intervalMs;
    const delay = this.#nextSlotAt - now;
    if (delay > 0) await sleep({ clock: this.#clock, signal }, delay);
    signal.throwIfAborted();
  }
}
