import type { AppendGuard, Topic } from '../adapter.ts';
import { StorageError } from '../errors.ts';

const GUARDED = 'robust.guarded';

/** The guards that brokers have registered on this node, by topic id. */
export class AppendGuards {
  readonly #guards = new Map<string, AppendGuard>();

  add({ id }: Topic, guard: AppendGuard): () => void {
    this.#guards.set(id, guard);
    return () => {
      if (this.#guards.get(id) === guard) this.#guards.delete(id);
    };
  }

  /** Undefined for a topic that needs none. Other brokers start before the one that guards it, and must wait. */
  of(topic: Topic): AppendGuard | undefined {
    if (topic.annotations?.[GUARDED] === undefined) return undefined;
    return this.#guards.get(topic.id) ?? MISSING;
  }
}

const MISSING: AppendGuard = {
  admit(shard, [first]) {
    if (first !== undefined) shard.expectAgain?.(first);
    return Promise.reject(shard.unavailable ?? notStarted());
  },
  capacity: () => Promise.reject(notStarted()),
};

function notStarted(): StorageError {
  return new StorageError('NODE_DOWN', 'the topic holds a queue whose rules this node cannot check now', {
    hint: 'Try again. If it persists, enable brokers.amqp on every node, or declare the queue again and delete it',
  });
}
