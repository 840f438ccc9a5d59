import type { Shard, StorageAdapter, Topic } from '@robustmq/core';
import { recreatedFrom } from '@robustmq/core/internal/shard';
import { emptiedAt } from '@robustmq/core/internal/topics';
import type { RetainedMessage } from './retained-records.ts';

/** The first offset of each shard, shared by all lookups. Another deletion replaces the topic's object. */
export type RecreatedStarts = WeakMap<Topic, number[]>;

/**
 * Finds the retained messages that were deleted with their topic, which a client has created again. They stay stored,
 * because an undo brings them back. Each lookup has its own instance.
 */
export class RecreatedTopics {
  readonly #storage: StorageAdapter;
  readonly #starts: RecreatedStarts;
  /** The shards that have yet to apply the re-creation, so that all their messages are from before it. */
  readonly #behind = new Set<Shard>();

  constructor(storage: StorageAdapter, starts: RecreatedStarts) {
    this.#storage = storage;
    this.#starts = starts;
  }

  /** For a message of a topic that {@link isRecreated}. @throws META_UNAVAILABLE */
  async hides({ source }: RetainedMessage, topic: Topic): Promise<boolean> {
    // it is from format 1, in which no deleted topic was kept
    if (source === undefined) return true;
    const shard = this.#storage.shard(topic, source.shard);
    if (this.#behind.has(shard)) return true;
    const starts = this.#starts.getOrInsertComputed(topic, () => []);
    const start = starts[source.shard] ?? (await recreatedFrom(shard));
    if (start === undefined) this.#behind.add(shard);
    else starts[source.shard] = start;
    return start === undefined || source.offset < start;
  }
}

export function isRecreated(topic: Topic | undefined): boolean {
  return Number.isFinite(emptiedAt(topic));
}
