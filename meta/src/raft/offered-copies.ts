import type { Clock } from '@robustmq/core';
import type { Snapshot } from '@robustmq/raft-core';
import type { RowsCopy } from '../level-rows.ts';
import type { Replica, RowsPosition } from './replica.ts';

/** How long a prepared copy is kept. Raft requests it again within a heartbeat, if at all. */
const KEEP_MS = 5000;
const NO_BYTES = new Uint8Array();

/**
 * Snapshots of the rows for members that need entries which the log no longer has. They are taken on demand, with the
 * current state and members.
 */
export class OfferedCopies {
  readonly #clock: Clock;
  #prepared: { readonly place: RowsPosition; readonly copy: RowsCopy; readonly at: number } | undefined;
  #isWanted = false;
  /** Copies for the snapshot messages that Raft will emit, in order. */
  readonly #offered: RowsCopy[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Called by Raft, which retries if there is no snapshot yet.
   * @param since index of the last membership change; a member that joined there would reject an older snapshot
   */
  offer(replica: Replica, since: number): Snapshot | undefined {
    if (this.#prepared === undefined && !replica.isWriting) this.#prepare(replica);
    const prepared = this.#prepared;
    this.#prepared = undefined;
    if (prepared === undefined || prepared.place.index < since) {
      this.#isWanted = true;
      void prepared?.copy.close();
      return undefined;
    }
    this.#offered.push(prepared.copy);
    const { index, term, members } = prepared.place;
    return { index, term, members, data: NO_BYTES };
  }

  /** Called between two batches, when the stored rows match their log position. */
  written(replica: Replica): void {
    if (this.#isWanted) this.#prepare(replica);
  }

  /** The copy for the next snapshot message. */
  take(): RowsCopy {
    const copy = this.#offered.shift();
    if (copy === undefined) throw new Error('a copy of the rows is missing'); // one is offered for each message
    return copy;
  }

  /** Discards a prepared copy that was not used in time. */
  expire(): void {
    if (this.#prepared === undefined || this.#clock.monotonic() - this.#prepared.at < KEEP_MS) return;
    void this.#prepared.copy.close();
    this.#prepared = undefined;
  }

  async close(): Promise<void> {
    for (const copy of [this.#prepared?.copy, ...this.#offered]) await copy?.close();
  }

  #prepare(replica: Replica): void {
    void this.#prepared?.copy.close();
    this.#isWanted = false;
    this.#prepared = { place: replica.place, copy: replica.copy(), at: this.#clock.monotonic() };
  }
}
