import type { Clock, StorageAdapter, Topic } from '@robustmq/core';
import { STORE_WAITS } from '@robustmq/core/internal/broker';
import { hasOtherStores } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { isOpeningHere } from '@robustmq/core/internal/shard';

/** Splits a lookup by topic, so that a store that is down delays only its own messages. */
export interface LookupScope {
  /** Limits the lookup to the topics with these ids. */
  readonly topicIds?: ReadonlySet<string> | undefined;
  /**
   * Called for each topic that is left out. Look it up again, without `late`, once `isReady` returns true. It is
   * polled, because a promise would keep every client that disconnects during an outage in memory.
   */
  readonly late?: ((topicId: string, isReady: () => boolean) => void) | undefined;
  /** A name can have messages in two topics. Those that this rejects are left out, and replace no other. */
  readonly mayReadFrom?: ((name: string, topic: Topic) => boolean) | undefined;
}

interface LateTopicsOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  /** Resolves when the topic's retained messages are in the index, or cannot be copied. */
  indexed(topicId: string): Promise<void>;
  /** None of the topic's shards is waiting to open. */
  opened(topicId: string): void;
}

/** Decides which topics a lookup of retained messages waits for. */
export class LateTopics {
  readonly #options: LateTopicsOptions;
  readonly #opened = new WeakSet<Topic>();
  /** The topics whose check is late and has not ended. Later lookups do not wait for them again. */
  readonly #overdue = new WeakSet<Topic>();

  constructor(options: LateTopicsOptions) {
    this.#options = options;
  }

  /** Waits until the topics are indexed or late. @returns whether the lookup includes a topic */
  async wait(topics: readonly Topic[], scope: LookupScope | undefined): Promise<(topicId: string) => boolean> {
    const { clock, indexed } = this.#options;
    const isInScope = (id: string): boolean => scope?.topicIds?.has(id) !== false;
    if (scope?.topicIds === undefined && scope?.late === undefined)
      await Promise.all(topics.map(({ id }) => indexed(id)));
    if (scope?.late === undefined) return isInScope;
    const pending = new Set(topics.filter(({ id }) => isInScope(id)));
    // the subscription has already waited for shards to open
    const open = [...pending].filter((topic) => !this.#isOpening(topic) && !this.#overdue.has(topic));
    const checked = Promise.all(
      open.map((topic) =>
        indexed(topic.id).finally(() => {
          pending.delete(topic);
          this.#overdue.delete(topic);
        }),
      ),
    );
    await settlesWithin(clock, STORE_WAITS.read, checked);
    if (pending.size === 0) return isInScope;
    if (!hasOtherStores(this.#options)) {
      await checked;
      await Promise.all([...pending].map(({ id }) => indexed(id)));
      return isInScope;
    }
    for (const topic of open) if (pending.has(topic)) this.#overdue.add(topic);
    const late = new Set([...pending].map(({ id }) => id));
    for (const topic of pending) scope.late(topic.id, this.#readiness(topic));
    return (id) => isInScope(id) && !late.has(id);
  }

  #readiness(topic: Topic): () => boolean {
    let check: Promise<void> | undefined;
    let isReady = false;
    const done = (): void => {
      isReady = true;
    };
    return () => {
      if (check === undefined && !this.#isOpening(topic)) check = this.#options.indexed(topic.id).then(done, done);
      return isReady;
    };
  }

  /** A shard that needs an operator does not count. */
  #isOpening(topic: Topic): boolean {
    const { storage, opened } = this.#options;
    if (this.#opened.has(topic) || storage.topicById(topic.id) === undefined) return false;
    for (let index = 0; index < topic.shards; index++) {
      const shard = storage.shard(topic, index);
      if (isOpeningHere(shard) && shard.unavailable?.retryable !== false) return true;
    }
    this.#opened.add(topic);
    opened(topic.id);
    return false;
  }
}
