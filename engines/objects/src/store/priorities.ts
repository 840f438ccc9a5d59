import { type Clock, StorageError } from '@robustmq/core';
import { RateLimiter, Semaphore, sleep } from '@robustmq/core/internal/runtime';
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
  readonly #coldGets: RateLimiter;
  readonly #clock: Clock;

  constructor(settings: PrioritySettings, clock: Clock) {
    this.#limits = {
      hot: new Semaphore(settings.hotRequests),
      cold: new Semaphore(settings.coldRequests),
      upkeep: new Semaphore(HOUSEKEEPING_REQUESTS),
    };
    this.#coldGets = new RateLimiter(clock, { rate: settings.coldGetsPerSecond });
    this.#clock = clock;
  }

  /** Runs `request` once the priority has a free slot. @throws ABORTED if `signal` fires first */
  async run<T>(priority: Priority, signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    let isSent = false;
    const send = async (): Promise<T> => {
      if (priority === 'cold') await this.#waitForColdGet(signal);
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

  async #waitForColdGet(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const delayMs = this.#coldGets.take(1);
    if (delayMs > 0) await sleep({ clock: this.#clock, signal }, delayMs);
    signal.throwIfAborted();
  }
}
