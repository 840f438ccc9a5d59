import type { Clock } from '@robustmq/core';
import { Semaphore, settlesWithin } from '@robustmq/core/internal';
import { GRACE_MS, REPLICA_TIMEOUT_MS } from './limits.ts';
import type { Members } from './members.ts';

/** More concurrent creations than this are a burst. */
const BURST_SEGMENTS = 16;
const BURST_CONCURRENCY = 48;

/**
 * Paces a burst of new segments by the slowest healthy replica. That replica would otherwise fall behind and be left
 * out of many of them. They would have to be sealed, repaired and replaced, which causes the next burst.
 */
export class CreationQueue {
  readonly #members: Members;
  readonly #clock: Clock;
  readonly #slots = new Semaphore(BURST_CONCURRENCY);
  #pending = 0;

  constructor(members: Members, clock: Clock) {
    this.#members = members;
    this.#clock = clock;
  }

  /** @param place creates a segment's copies, and waits `graceMs` for those beyond the quorum */
  async run<Result>(place: (graceMs: number) => Promise<Result>): Promise<Result> {
    try {
      if (++this.#pending <= BURST_SEGMENTS) return await place(GRACE_MS);
      const { placed } = await this.#slots.run(async () => {
        // a failover must not be paced by the node that has failed
        if (this.#hasFailedMember()) return { placed: place(GRACE_MS) };
        const placed = place(REPLICA_TIMEOUT_MS);
        await settlesWithin(this.#clock, REPLICA_TIMEOUT_MS, placed);
        return { placed };
      });
      return await placed;
    } finally {
      this.#pending--;
    }
  }

  #hasFailedMember(): boolean {
    return this.#members.known.some(({ presence, isCutOff }) => presence !== 'up' || isCutOff === true);
  }
}
