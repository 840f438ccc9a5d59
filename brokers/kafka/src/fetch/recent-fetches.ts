import type { Shard } from '@robustmq/core';

/** librdkafka retries every 500 ms, and names its new position only after a Metadata response. */
const REFUSALS = 4;

/**
 * What OffsetForLeaderEpoch must know about the Fetch requests before it on the same connection. librdkafka compares
 * the response with its position at that time, not with the position that it asked about. If a Fetch has moved it past
 * the reported end in between, it assumes that the log was truncated and reads those records again.
 */
export class RecentFetches {
  /** Settles when the latest Fetch has finished reading. */
  reading: Promise<void> | undefined;
  /** Belongs to `fetch-session.ts`. */
  session: unknown;
  /** The shard's epoch at the last read that a client with an older epoch made. */
  #unknownEpochs: WeakMap<Shard, { readonly epoch: number; refusals: number }> | undefined;

  /** Records that a client which knows the epoch `known` got records from a shard that is at `current`. */
  served(shard: Shard, known: number, current: number): void {
    if (known < 0 || known >= current) return;
    this.#unknownEpochs ??= new WeakMap();
    this.#unknownEpochs.set(shard, { epoch: current, refusals: 0 });
  }

  /**
   * Whether the client may have read past the end of `epoch` with a Fetch that Kafka would have fenced. True only a few
   * times, because a client that has discarded those records keeps its position.
   */
  refusesOvertaken(shard: Shard, epoch: number): boolean {
    const served = this.#unknownEpochs?.get(shard);
    return served !== undefined && epoch < served.epoch && served.refusals++ < REFUSALS;
  }
}
