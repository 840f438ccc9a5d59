import { isStorageError, Pace } from '@robustmq/core';
import type { QueueServices } from './backing.ts';
import { claimantOf, releaseAbandoned } from './topic-claim.ts';

/**
 * Releases the topics of deleted queues, which release 015ad3f6 leaves claimed. A queue's row is committed before it
 * claims its topic, so the claims are read first: a queue that has no row after that is deleted, not being declared.
 */
export async function releaseAbandonedClaims(
  { storage, clock, logger }: Pick<QueueServices, 'storage' | 'clock' | 'logger'>,
  broker: string,
  readQueueIds: () => Promise<ReadonlySet<string>>,
): Promise<void> {
  const claims = new Map<string, string>();
  await new Pace(clock).map(storage.topics(), (topic) => {
    const queueId = claimantOf(topic, broker);
    if (queueId !== undefined) claims.set(topic.id, queueId);
  });
  if (claims.size === 0) return;
  const existing = await readQueueIds();
  for (const [topicId, queueId] of claims) {
    // a new queue may have claimed the topic meanwhile
    const topic = storage.topicById(topicId);
    if (topic === undefined || existing.has(queueId)) continue;
    await releaseAbandoned(storage, topic, queueId).catch((err: unknown) => {
      // every node tries this, and another one may be faster
      if (!isStorageError(err, 'META_GUARD_FAILED'))
        logger.warn({ err, topic: topic.name }, 'the topic of a deleted queue could not be released');
    });
  }
}
