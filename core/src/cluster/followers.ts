import type { ShardFollower } from '../adapter.ts';
import type { Shard } from '../shard.ts';
import type { Topic } from '../topic.ts';

export interface HandoverFollower extends ShardFollower {
  /** A planned move waits for this, so it must end soon and never reject. `lost` follows, or `gained` if it fails. */
  leaving?(shard: Shard): Promise<void>;
}

/** The subscribers to changes in which shards this node owns, by topic. */
export class Followers {
  /** Maps each follower to the topic's shard count as it last saw it. */
  readonly #byTopic = new Map<string, Map<HandoverFollower, number>>();

  add(topic: Topic, follower: ShardFollower): () => void {
    const followers = this.#byTopic.get(topic.id) ?? new Map<HandoverFollower, number>();
    this.#byTopic.set(topic.id, followers.set(follower, topic.shards));
    return () => {
      followers.delete(follower);
      if (followers.size === 0) this.#byTopic.delete(topic.id);
    };
  }

  has(topicId: string): boolean {
    return this.#byTopic.has(topicId);
  }

  /** Call when the topic may have more shards than before. `shard` returns a shard if this node already owns it. */
  grown(topic: Topic, shard: (index: number) => Shard | undefined): void {
    const followers = this.#byTopic.get(topic.id);
    if (followers === undefined) return;
    for (const [follower, known] of followers) {
      if (known >= topic.shards) continue;
      followers.set(follower, topic.shards);
      for (let index = known; index < topic.shards; index++) {
        const own = shard(index);
        if (own !== undefined) follower.gained(own);
      }
    }
  }

  gained(shard: Shard): void {
    for (const follower of this.#byTopic.get(shard.topic.id)?.keys() ?? []) follower.gained(shard);
  }

  async leaving(shard: Shard): Promise<void> {
    const followers = [...(this.#byTopic.get(shard.topic.id)?.keys() ?? [])];
    await Promise.all(followers.map((follower) => follower.leaving?.(shard)));
  }

  /** Undoes {@link leaving}. */
  staying(shard: Shard): void {
    for (const follower of this.#byTopic.get(shard.topic.id)?.keys() ?? [])
      if (follower.leaving !== undefined) follower.gained(shard);
  }

  lost(shard: Shard): void {
    for (const follower of this.#byTopic.get(shard.topic.id)?.keys() ?? []) follower.lost(shard);
  }
}
