import { isStorageError } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { QueueServices } from '../queue/backing.ts';
import { claimantOf, releaseAbandoned } from '../queue/topic-claim.ts';

/**
 * Releases topics that are still claimed by deleted queues; the release built from commit 015ad3f6 leaves such claims
 * behind. A queue's row in Meta is committed before the queue claims its topic. This function therefore reads the
 * claims first and the rows second: a claiming queue without a row must have been deleted, and cannot be one that is
 * still being declared.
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
