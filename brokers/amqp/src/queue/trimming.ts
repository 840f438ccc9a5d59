/** Removes the messages that a queue has finished from its topic, as far as the topic's other readers allow. */

import { CREATED_FOR_ANNOTATION, SHARED_TOPIC, shouldBeShared } from '@robustmq/broker-common/internal/topics';
import type { Shard, StorageAdapter, Topic } from '@robustmq/core';
import { isRetentionWritten } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { resetsOf } from '../stored/replaced-settings.ts';
import type { QueueSpec } from './spec.ts';
import { isCreatedFor, moveHold } from './topic-claim.ts';

/**
 * Lets the messages below `floors` be removed. A work queue's topic is trimmed. In any other topic the queue only
 * advances its hold, and the topic's settings decide what is removed.
 * @throws if the other readers or a shard do not answer
 */
export async function releaseFinished(
  { storage, keepAcknowledgedMs }: { readonly storage: StorageAdapter; readonly keepAcknowledgedMs: number },
  spec: QueueSpec,
  topic: Topic,
  floors: readonly number[],
): Promise<void> {
  if (!isCreatedFor(topic, spec.identity)) return await moveHold(storage, topic, spec, floors);
  if (keepAcknowledgedMs < 0)
    return isRetentionWritten(topic) ? await moveHold(storage, topic, spec, floors) : undefined;
  if (shouldBeShared(storage, topic)) {
    const annotations = { [CREATED_FOR_ANNOTATION]: SHARED_TOPIC };
    return void (await storage.alterTopic(topic.name, { ...resetsOf(topic), annotations }));
  }
  const outcomes = await Promise.allSettled(
    floors.map((floor, at) => trim(storage, spec, storage.shard(topic, at), floor)),
  );
  const current = storage.topicById(topic.id);
  if (current && isCreatedFor(current, spec.identity) && outcomes.some((one) => 'value' in one && !one.value)) {
    // the retention limits how long a consumer group that has stalled keeps records
    const resets = resetsOf(current);
    if (resets !== undefined) await storage.alterTopic(topic.name, resets);
    await moveHold(storage, current, spec, floors);
  }
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
}

/** The first offset below `before` that another reader is owed. @throws if that is unknown */
export async function firstOwed(storage: StorageAdapter, shard: Shard, before: number): Promise<number | undefined> {
  return (await servicesOf(storage).readers.firstOwed(shard, before))?.offset;
}

/** @returns false if another reader is owed a record below `floor` */
async function trim(storage: StorageAdapter, { identity }: QueueSpec, shard: Shard, floor: number): Promise<boolean> {
  if (floor === 0) return true;
  const owed = await firstOwed(storage, shard, floor);
  // an operator may have given the topic a retention meanwhile
  const topic = storage.topicById(shard.topic.id);
  if (topic === undefined || !isCreatedFor(topic, identity)) return true;
  await servicesOf(storage).holds.trim(topic, shard, owed ?? floor, identity.id);
  return owed === undefined;
}
