import { Semaphore } from '../runtime/async/semaphore.ts';
import type { ShardLog } from '../shard/log.ts';
import type { Topic } from '../topic.ts';

/** A topic that is written in fewer shards opens no others. */
const TRIGGER_SHARDS = 32;
/** Bounds the memory of shards that are opened in vain. */
const AHEAD_PER_WAIT = 16;
/** Concurrent opens share Meta's commits and the engine's syncs. */
const CONCURRENCY = 256;

/** This node's logs of a topic, from the shard `from` on and wrapping around. */
type OwnLogs = (topic: Topic, from: number) => IteratorObject<ShardLog>;

/**
 * Opens a topic's shards ahead of their first append, in proportion to those that appends have opened. A shard's first
 * segment takes several round trips to Meta, and a client with few partitions in flight would wait for them one shard
 * after another.
 */
export class OpenAhead {
  readonly #ownLogs: OwnLogs;
  /** By topic id. */
  readonly #progress = new Map<string, { waits: number; next: number }>();
  readonly #opening = new Semaphore(CONCURRENCY);

  constructor(ownLogs: OwnLogs) {
    this.#ownLogs = ownLogs;
  }

  /** Called when an append has waited for a segment that could have been opened ahead. */
  onWait(topic: Topic): void {
    if (topic.shards <= TRIGGER_SHARDS || topic.internal) return;
    const progress = this.#progress.getOrInsert(topic.id, { waits: 0, next: 0 });
    if (++progress.waits < TRIGGER_SHARDS) return;
    for (const log of this.#ownLogs(topic, progress.next).take(AHEAD_PER_WAIT)) {
      progress.next = log.index + 1;
      // a shard that cannot be opened reports that to its first append
      this.#opening.run(() => log.openAhead()).catch(() => {});
    }
  }

  forget(topicId: string): void {
    this.#progress.delete(topicId);
  }
}
