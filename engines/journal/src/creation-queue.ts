import type { Clock } from '@robustmq/core';
import { Semaphore, settlesWithin } from '@robustmq/core/internal/runtime';
import { GRACE_MS, REPLICA_TIMEOUT_MS } from './limits.ts';
import type { Members } from './members.ts';
import type { SegmentRow } from './rows.ts';

const BURST_CONCURRENCY = 48;
/** A creation without a quorum gives up its slot after this long. */
const SLOT_TIMEOUT_MS = 2 * REPLICA_TIMEOUT_MS;

type Placed = Pick<SegmentRow, 'replicas' | 'quorum' | 'wanted'>;

/**
 * Paces a burst of new segments by the slowest healthy replica. That replica would otherwise fall behind and be left
 * out of many of them. They would have to be sealed, repaired and replaced, which causes the next burst.
 */
export class CreationQueue {
  readonly #members: Members;
  readonly #clock: Clock;
  readonly #slots = new Semaphore(BURST_CONCURRENCY);
  readonly #maxUnpaced: number;
  #pending = 0;
  /** A replica has missed its timeout during this burst. */
  #isStalled = false;

  constructor(members: Members, clock: Clock, maxUnpaced: number) {
    this.#members = members;
    this.#clock = clock;
    this.#maxUnpaced = maxUnpaced;
  }

  /** @param place creates a segment's copies, and waits `graceMs` for those beyond the quorum */
  async run(place: (graceMs: number) => Promise<Placed>): Promise<Placed> {
    const clock = this.#clock;
    const deadline = clock.monotonic() + REPLICA_TIMEOUT_MS;
    try {
      if (++this.#pending <= this.#maxUnpaced) return await place(GRACE_MS);
      const { placed } = await this.#slots.run(async () => {
        const began = clock.monotonic();
        if (this.#isStalled) return { placed: place(Math.max(0, Math.min(GRACE_MS, deadline - began))) };
        // a failover must not be paced by the node that has failed
        if (this.#hasFailedMember()) return { placed: place(GRACE_MS) };
        const placed = place(REPLICA_TIMEOUT_MS);
        if (await settlesWithin(clock, SLOT_TIMEOUT_MS, placed)) {
          const { replicas, wanted } = await placed;
          this.#isStalled ||= replicas.length < wanted && clock.monotonic() - began >= REPLICA_TIMEOUT_MS;
        }
        return { placed };
      });
      return await placed;
    } finally {
      if (--this.#pending <= this.#maxUnpaced) this.#isStalled = false;
    }
  }

  #hasFailedMember(): boolean {
    return this.#members.known.some(({ presence, isCutOff }) => presence !== 'up' || isCutOff === true);
  }
}
