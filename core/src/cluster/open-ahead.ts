import { Pace } from '../runtime/async/pace.ts';
import type { Clock } from '../runtime/world.ts';
import type { ShardLog } from '../shard/log.ts';
import type { Topic } from '../topic.ts';

/** Appends that wait for this many shards of a topic within `WINDOW_MS` show that a client writes to all of them. */
const TRIGGER_SHARDS = 32;
const WINDOW_MS = 60_000;
/** Concurrent opens share Meta's commits and the engine's syncs. */
const CONCURRENCY = 256;

/**
 * Opens a topic's shards ahead of their first append. A shard's first segment takes several round trips to Meta, and a
 * client with few partitions in flight would wait for them one shard after another. A topic that nobody writes to, or
 * only in a few shards, costs nothing.
 */
export class OpenAhead {
  readonly #clock: Clock;
  readonly #ownLogs: (topic: Topic) => Iterable<ShardLog>;
  /** By topic id. */
  readonly #recent = new Map<string, { readonly since: number; count: number }>();
  /** One topic at a time, which bounds the load on Meta. */
  #running: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, ownLogs: (topic: Topic) => Iterable<ShardLog>) {
    this.#clock = clock;
    this.#ownLogs = ownLogs;
  }

  /** Called when an append has waited for a segment that could have been opened ahead. */
  onWait(topic: Topic): void {
    if (topic.shards <= TRIGGER_SHARDS || topic.internal) return;
    const now = this.#clock.monotonic();
    const known = this.#recent.get(topic.id);
    const recent = known !== undefined && now - known.since < WINDOW_MS ? known : { since: now, count: 0 };
    this.#recent.set(topic.id, recent);
    if (++recent.count !== TRIGGER_SHARDS) return;
    // a shard that cannot be opened reports that to its first append
    const open = (log: ShardLog): Promise<void> => log.openAhead().catch(() => {});
    this.#running = this.#running.then(async () => {
      await new Pace(this.#clock).map(this.#ownLogs(topic), open, CONCURRENCY);
      this.forget(topic.id);
    });
  }

  forget(topicId: string): void {
    this.#recent.delete(topicId);
  }
}
