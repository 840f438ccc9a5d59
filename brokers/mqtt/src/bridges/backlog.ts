import { type Counter, type Logger, lagFrom, type Shard, type StorageAdapter } from '@robustmq/core';
import { shardAt } from '../session/persistent-session.ts';
import type { StoredShardOffset } from '../session/records.ts';
import type { LocalClient } from './local-client.ts';

export interface BacklogOptions {
  readonly storage: StorageAdapter;
  readonly logger: Logger;
  readonly skipped: Counter;
}

/** Compares a bridge's positions with the log: how far it is behind, and what retention removed before it was read. */
export class Backlog {
  /** Offsets from the oldest unacknowledged message to the end, over all shards that the bridge reads. */
  lag = 0;
  readonly #options: BacklogOptions;
  /**
   * For each shard, the offset below which everything was read or counted as skipped at the last measurement. The
   * reader jumps over a removed range silently, so its current position would not reveal one.
   */
  #accounted = new Map<Shard, number>();
  #measured: LocalClient | undefined;

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  /** @returns the number of shards that were measured */
  async measure(local: LocalClient): Promise<number> {
    const { storage, logger, skipped } = this.#options;
    const unread = local.unread();
    const oldest = this.#byShard(local.pending());
    // a new connection reads again what the previous one had in memory
    if (local !== this.#measured)
      for (const [shard, offset] of this.#byShard(local.resumedAt))
        this.#accounted.set(shard, Math.min(offset, this.#accounted.get(shard) ?? offset));
    this.#measured = local;
    const accounted = new Map<Shard, number>();
    let lag = 0;
    for (const [shard, offset] of oldest) {
      const before = this.#accounted.get(shard);
      const offsets = await shard.offsets().catch(() => undefined);
      if (offsets === undefined) {
        if (before !== undefined) accounted.set(shard, before);
        continue;
      }
      lag += lagFrom(offset, offsets);
      const removed = offsets.logStart - (before ?? offsets.logStart);
      if (removed > 0) {
        skipped.value += removed;
        const topic = storage.topicById(shard.topic.id)?.name;
        logger.warn(
          { topic, shard: shard.index, offsets: removed },
          'retention removed messages before a bridge sent them',
        );
      }
      accounted.set(shard, Math.max(offsets.logStart, unread.get(shard) ?? offset));
    }
    this.#accounted = accounted;
    this.lag = lag;
    return oldest.size;
  }

  /** The lowest offset in each shard. */
  #byShard(places: readonly StoredShardOffset[]): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const place of places) {
      const shard = shardAt(this.#options.storage, place);
      if (shard !== undefined) found.set(shard, Math.min(place[2], found.get(shard) ?? place[2]));
    }
    return found;
  }
}
