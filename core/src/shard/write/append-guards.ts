import type { AppendGuard } from '../../adapter.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Topic } from '../../topic.ts';

const GUARDED_ANNOTATION = 'robust.guarded';

/** The guards that brokers have registered on this node, by topic id. */
export class AppendGuards {
  readonly #guards = new Map<string, AppendGuard>();

  add({ id }: Topic, guard: AppendGuard): () => void {
    this.#guards.set(id, guard);
    return () => {
      if (this.#guards.get(id) === guard) this.#guards.delete(id);
    };
  }

  /**
   * Returns the topic's guard, or undefined if it needs none. Other brokers start before the broker that registers the
   * guard, so until then they get a guard that rejects appends with a retryable error.
   */
  of(topic: Topic): AppendGuard | undefined {
    if (topic.annotations?.[GUARDED_ANNOTATION] === undefined) return undefined;
    return this.#guards.get(topic.id) ?? MISSING_GUARD;
  }
}

const MISSING_GUARD: AppendGuard = {
  admit(shard, [first]) {
    if (first !== undefined) shard.expectAgain(first);
    return Promise.reject(shard.unavailable ?? notStarted());
  },
  capacity: () => Promise.reject(notStarted()),
};

function notStarted(): StorageError {
  return new StorageError('NODE_DOWN', 'the topic holds a queue whose rules this node cannot check now', {
    hint: 'Try again. If it persists, enable brokers.amqp on every node, or declare the queue again and delete it',
  });
}
