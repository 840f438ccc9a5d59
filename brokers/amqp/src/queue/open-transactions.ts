import type { Shard, StorageAdapter, Topic } from '@robustmq/core';

/** A Kafka producer may keep its transaction open for minutes. */
const TIMEOUT_MS = 2000;

/**
 * Waits, for a limited time, until the records that are in the topic now can be read. The records of an open
 * transaction take room in a `reject-publish` queue before the queue can count them.
 */
export async function waitForOpenTransactions(storage: StorageAdapter, topic: Topic): Promise<void> {
  const waitFor = async (shard: Shard): Promise<void> => {
    const { committed, lastStable } = await shard.offsets();
    if (lastStable < committed)
      await storage.wait([{ shard, from: committed - 1, isolation: 'stable' }], { maxWaitMs: TIMEOUT_MS });
  };
  await Promise.all(storage.shards(topic).map(waitFor));
}
