import { type Publish, sizeOf } from '@robustmq/broker-common/internal/state';
import type { Message } from '../model/message.ts';
import { rulesOf } from '../queue/rules.ts';
import type { KnownQueue } from '../topology/catalog.ts';
import type { ClientContext } from '../topology/client-context.ts';
import type { Destinations } from '../topology/route.ts';

/** The records of one message travel to its session's owner in one request. */
const MAX_RECORDS = 100;
const MAX_BYTES = 4 * 1024 * 1024;

/** The message's records for the queues that a transaction can write to, and the other queues. */
export async function recordsFor(
  client: ClientContext,
  message: Message,
  { queues, delay }: Destinations,
): Promise<{ readonly records: Publish[]; readonly others: KnownQueue[] }> {
  const records: Publish[] = [];
  const others: KnownQueue[] = [];
  let bytes = 0;
  for (const known of queues) {
    const stored =
      records.length < MAX_RECORDS ? await recordFor(client, known, message, delay?.msTo(known)) : undefined;
    bytes += stored === undefined ? 0 : sizeOf(stored.record);
    if (stored === undefined || bytes > MAX_BYTES) others.push(known);
    else records.push(stored);
  }
  return { records, others };
}

async function recordFor(
  { ctx: { storage }, topology, principal }: ClientContext,
  known: KnownQueue,
  message: Message,
  delayMs = 0,
): Promise<Publish | undefined> {
  const { identity, topicName, queue } = known;
  if (identity.node !== undefined) return undefined;
  if (delayMs > 0) return await topology.delays.prepare(known, message, delayMs, principal);
  const topic = rulesOf(identity).overflow === 'reject-publish-dlx' ? undefined : storage.topic(topicName);
  const stored = topic && queue.recordOf?.(message, 0);
  return topic && stored && { shard: storage.shard(topic, stored.shard), record: stored.record };
}
