import { RocketError } from '../errors.ts';
import type { Services } from '../frontend.ts';
import type { Caller } from '../model/port.ts';

/** The invisible time of a push consumer's messages. */
export const LEASE_MS = 30_000;
const RENEW_AFTER_MS = 15_000;
/** A message listener that has not returned after this long is assumed to hang. */
const MAX_HELD_MS = 3 * 3_600_000;
/**
 * How long released messages stay invisible, because a client that is shutting down still acknowledges those that its
 * listeners finish.
 */
const GRACE_MS = 1000;
/** The batch size of Apache's proxy. */
export const MIN_BATCH = 32;

interface Lease {
  readonly group: string;
  readonly topic: string;
  readonly since: number;
  renewAt: number;
}

/**
 * Tracks and renews the leases on a push consumer's messages. A push consumer specifies no invisible time, so the
 * broker keeps its messages invisible for as long as it processes them.
 */
export class Leases {
  readonly #services: Services;
  /** By receipt handle. */
  readonly #leases = new Map<string, Lease>();
  /** Messages finished since the last poll began. */
  #finished = 0;

  constructor(services: Services) {
    this.#services = services;
  }

  add(group: string, topic: string, handle: string): void {
    const since = this.#services.ctx.clock.monotonic();
    this.#leases.set(handle, { group, topic, since, renewAt: since + RENEW_AFTER_MS });
  }

  delete(handle: string): void {
    if (this.#leases.delete(handle)) this.#finished++;
  }

  /**
   * Returns the batch size for the next poll. A consumer has only one poll open at a time, so a fast consumer needs
   * large batches to keep up, while a slow one should leave messages for the others.
   */
  nextBatch(): number {
    const batch = Math.max(MIN_BATCH, 2 * this.#finished);
    this.#finished = 0;
    return batch;
  }

  renew(caller: Caller, now: number): void {
    for (const [handle, lease] of this.#leases) {
      if (now < lease.renewAt) continue;
      if (now - lease.since >= MAX_HELD_MS) this.#leases.delete(handle);
      else void this.#renew(caller, handle, lease, now);
    }
  }

  /** Releases all leases. Those that cannot be released expire by themselves. */
  async releaseAll(caller: Caller): Promise<void> {
    const leases = [...this.#leases];
    this.#leases.clear();
    const { model } = this.#services;
    await Promise.allSettled(
      leases.map(([handle, { group, topic }]) => model.changeInvisible(caller, group, topic, handle, GRACE_MS)),
    );
  }

  async #renew(caller: Caller, handle: string, lease: Lease, now: number): Promise<void> {
    lease.renewAt = now + RENEW_AFTER_MS;
    try {
      await this.#services.model.changeInvisible(caller, lease.group, lease.topic, handle, LEASE_MS);
    } catch (error) {
      if (error instanceof RocketError && error.retryable) lease.renewAt = now;
      else this.#leases.delete(handle);
    }
  }
}
