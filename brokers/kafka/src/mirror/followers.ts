import type { Topic } from '@robustmq/core';
import type { MirrorContext } from './context.ts';
import { Follower } from './follower.ts';
import type { Source } from './source.ts';
import type { MirroredShardStatus } from './status.ts';

interface FollowedTopic {
  readonly shards: Map<number, Follower>;
  readonly unsubscribe: () => void;
  isStopped: boolean;
}

/** Keeps a follower for each mirrored shard that this node owns. */
export class Followers {
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #byTopicId = new Map<string, FollowedTopic>();

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>) {
    this.#context = context;
    this.#sources = sources;
  }

  /** Resolves when the mirror closes. */
  async run(): Promise<void> {
    const { storage, signal } = this.#context;
    for await (const event of storage.watch(signal)) {
      const topic = storage.topicById(event.topic.id);
      const source = topic?.mirror && this.#sources.get(topic.mirror.source);
      if (topic === undefined || source === undefined) this.#remove(event.topic.id);
      else this.#update(topic, source);
    }
    for (const id of this.#byTopicId.keys()) this.#remove(id);
  }

  /** The topic's shards that this node owns. */
  statusOf(topic: Topic): MirroredShardStatus[] {
    const { storage, node } = this.#context;
    if (topic.mirror === undefined) return [];
    if (this.#sources.has(topic.mirror.source))
      return [...(this.#byTopicId.get(topic.id)?.shards.values() ?? [])].map((follower) => follower.status());
    const error = `the configuration of node ${node.id} lacks the source ${topic.mirror.source}`;
    const all = Array.from({ length: topic.shards }, (_, shard) => ({ shard, node: node.id, error }));
    return all.filter(({ shard }) => storage.ownerOf(topic, shard).node === node.id);
  }

  #update(topic: Topic, source: Source): void {
    const followed = this.#byTopicId.get(topic.id) ?? this.#follow(topic, source);
    this.#byTopicId.set(topic.id, followed);
    const stop = topic.mirror?.stop;
    if (stop !== undefined && !followed.isStopped)
      this.#context.logger.warn({ topic: topic.name, cause: stop.cause, why: stop.message }, 'a mirror has stopped');
    followed.isStopped = stop !== undefined;
    for (const follower of followed.shards.values()) follower.topicChanged();
  }

  #follow(topic: Topic, source: Source): FollowedTopic {
    const shards = new Map<number, Follower>();
    const unsubscribe = this.#context.storage.follow(topic, {
      gained: (shard) => {
        shards.get(shard.index)?.close();
        shards.set(shard.index, new Follower(this.#context, source, shard));
      },
      lost: ({ index }) => {
        shards.get(index)?.close();
        shards.delete(index);
      },
    });
    return { shards, unsubscribe, isStopped: false };
  }

  #remove(topicId: string): void {
    const followed = this.#byTopicId.get(topicId);
    this.#byTopicId.delete(topicId);
    followed?.unsubscribe();
    for (const follower of followed?.shards.values() ?? []) follower.close();
  }
}
