import { isOfDeletedTopic } from '@robustmq/broker-common/internal/log';
import type { Shard, StorageAdapter } from '@robustmq/core';
import { isHeldTopic, lagFrom } from '@robustmq/core/internal/broker';
import { shardAt } from '../session/persistent-session.ts';
import type { StoredShardOffset } from '../session/records.ts';
import type { LocalClient } from './local-client.ts';

/** Compares a bridge's positions with the log. */
export class Backlog {
  /** Offsets from the oldest unacknowledged message to the end, over all shards, plus the held messages. */
  lag = 0;
  /** Whether the position in a shard that is behind or unavailable has not moved since the previous measurement. */
  isStuck = false;
  /** The oldest unacknowledged offset in each shard. */
  floors: ReadonlyMap<Shard, number> = new Map();
  #behind = new Map<Shard, number>();
  readonly #storage: StorageAdapter;

  constructor(storage: StorageAdapter) {
    this.#storage = storage;
  }

  /** @returns the number of shards that were measured */
  async measure(local: LocalClient, held: number): Promise<number> {
    const oldest = this.#byShard(local.pending());
    const behind = new Map<Shard, number>();
    let lag = held;
    for (const [shard, offset] of oldest) {
      const offsets = await shard.offsets().catch(() => undefined);
      if (offsets === undefined || offset < offsets.lastStable) behind.set(shard, offset);
      if (offsets !== undefined) lag += lagFrom(offset, offsets);
    }
    this.lag = lag;
    this.floors = oldest;
    this.isStuck = [...behind].some(([shard, offset]) => this.#behind.get(shard) === offset);
    this.#behind = behind;
    return oldest.size;
  }

  /** The lowest offset in each shard. */
  #byShard(places: readonly StoredShardOffset[]): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const place of places) {
      const shard = shardAt(this.#storage, place);
      if (shard !== undefined && !isOfDeletedTopic(shard) && !isHeldTopic(shard.topic.name))
        found.set(shard, Math.min(place[2], found.get(shard) ?? place[2]));
    }
    return found;
  }
}
