import { type Publish, sizeOf } from '@robustmq/broker-common';
import type { StorageAdapter } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import { rulesOf } from '../queue/rules.ts';
import type { KnownQueue } from '../topology/catalog.ts';
import type { Destinations } from '../topology/route.ts';

/** The records of one message travel to its session's owner in one request. */
const MAX_RECORDS = 100;
const MAX_BYTES = 4 * 1024 * 1024;

/** The message's records for the queues that a transaction can write to, and the other queues. */
export function recordsFor(
  storage: StorageAdapter,
  message: Message,
  { queues, delay }: Destinations,
): { readonly records: Publish[]; readonly others: KnownQueue[] } {
  const records: Publish[] = [];
  const others: KnownQueue[] = [];
  let bytes = 0;
  for (const known of queues) {
    const { identity, topicName, queue } = known;
    const isAppended =
      records.length < MAX_RECORDS &&
      identity.node === undefined &&
      !delay?.msTo(known) &&
      rulesOf(identity).overflow !== 'reject-publish-dlx';
    const topic = isAppended ? storage.topic(topicName) : undefined;
    const stored = topic && queue.recordOf?.(message, 0);
    bytes += stored === undefined ? 0 : sizeOf(stored.record);
    if (topic === undefined || stored === undefined || bytes > MAX_BYTES) others.push(known);
    else records.push({ shard: storage.shard(topic, stored.shard), record: stored.record });
  }
  return { records, others };
}
