/** A deleted topic that is kept for an undo still has its shards, and readers keep their positions in them. */
import type { Shard, StorageAdapter } from '@robustmq/core';

/** Finds the shards of kept topics too. `undefined` if the topic is gone for good. */
export function findShard(
  storage: Pick<StorageAdapter, 'topicById' | 'keptTopic' | 'shard'>,
  topicId: string,
  index: number,
): Shard | undefined {
  const topic = storage.topicById(topicId) ?? storage.keptTopic(topicId);
  return topic !== undefined && index < topic.shards ? storage.shard(topic, index) : undefined;
}

/** Whether the shard cannot be read until an undo or a client brings its topic back. */
export function isOfDeletedTopic({ topic }: Shard): boolean {
  return topic.undo?.deletedAt !== undefined;
}

/** A deleted shard does not report its end, so a reader that began meanwhile finds it by the time of the deletion. */
export async function firstOffsetAfter(shard: Shard, deletedAt: number): Promise<number> {
  const { lastStable } = await shard.offsets();
  return Math.min(lastStable, (await shard.offsetForTimestamp(deletedAt + 1))?.offset ?? lastStable);
}
