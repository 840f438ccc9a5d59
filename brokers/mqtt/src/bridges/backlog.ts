import { type Counter, type Logger, lagFrom, type Shard, type StorageAdapter } from '@robustmq/core';
import { isHeldTopic } from '@robustmq/core/internal';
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
  /** Offsets from the oldest unacknowledged message to the end, over all shards, plus the held messages. */
  lag = 0;
  /** Whether the position in a shard that is behind or unavailable has not moved since the previous measurement. */
  isStuck = false;
  /** The oldest unacknowledged offset in each shard. */
  floors: ReadonlyMap<Shard, number> = new Map();
  #behind = new Map<Shard, number>();
  readonly #options: BacklogOptions;
  /** The range of each shard that was last counted. A measurement and the reader may both find it. */
  readonly #counted = new WeakMap<Shard, { readonly from: number; readonly to: number }>();
  #measured: LocalClient | undefined;
  /** Where the measured connection resumed, for each shard that has not reported its offsets since. */
  #resumedAt = new Map<Shard, number>();

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  /** @returns the number of shards that were measured */
  async measure(local: LocalClient, held: number): Promise<number> {
    // a new connection needs the log again for the messages that the previous one left unacknowledged
    if (local !== this.#measured) this.#resumedAt = this.#byShard(local.resumedAt);
    this.#measured = local;
    const oldest = this.#byShard(local.pending());
    const logStarts = new Map<Shard, number>();
    const behind = new Map<Shard, number>();
    let lag = held;
    for (const [shard, offset] of oldest) {
      const offsets = await shard.offsets().catch(() => undefined);
      if (offsets === undefined || offset < offsets.lastStable) behind.set(shard, offset);
      if (offsets === undefined) continue;
      lag += lagFrom(offset, offsets);
      logStarts.set(shard, offsets.logStart);
    }
    // during an outage nothing is read, so the reader would find the loss only afterwards
    const unread = local.unread();
    for (const [shard, logStart] of logStarts) {
      this.countSkipped(shard, this.#resumedAt.get(shard) ?? unread.get(shard) ?? logStart, logStart);
      this.#resumedAt.delete(shard);
    }
    this.lag = lag;
    this.floors = oldest;
    this.isStuck = [...behind].some(([shard, offset]) => this.#behind.get(shard) === offset);
    this.#behind = behind;
    return oldest.size;
  }

  /** Counts and logs the offsets in `[from, to)`, except those that were just counted. */
  countSkipped(shard: Shard, from: number, to: number): void {
    const { storage, logger, skipped } = this.#options;
    if (from >= to) return;
    const last = this.#counted.get(shard);
    const known = last !== undefined && last.from <= to && from <= last.to ? last : { from, to: from };
    const merged = { from: Math.min(from, known.from), to: Math.max(to, known.to) };
    const offsets = merged.to - merged.from - (known.to - known.from);
    if (offsets === 0) return;
    this.#counted.set(shard, merged);
    skipped.value += offsets;
    const topic = storage.topicById(shard.topic.id)?.name;
    logger.warn({ topic, shard: shard.index, offsets }, 'retention removed messages before a bridge sent them');
  }

  /** The lowest offset in each shard. */
  #byShard(places: readonly StoredShardOffset[]): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const place of places) {
      const shard = shardAt(this.#options.storage, place);
      if (shard !== undefined && !isHeldTopic(shard.topic.name))
        found.set(shard, Math.min(place[2], found.get(shard) ?? place[2]));
    }
    return found;
  }
}
