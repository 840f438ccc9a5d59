/** Whether a dead letter that is appended to its topic again would reach more than the reader that failed on it. */

import { type Clock, type Shard, type StorageAdapter, StorageError, type StoredRecord } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { getTopicHold } from '@robustmq/core/internal/settings';
import { readerOwed } from '@robustmq/core/internal/shard';
import { servicesOf } from '@robustmq/core/internal/storage';
import { endOfTopic } from '../topics/queue-topics.ts';
import type { History } from './dead-letter.ts';

const READERS_TIMEOUT_MS = 10_000;

interface Services {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
}

/** @param record as it would be appended. @throws if the topic's readers are not known now */
export async function hasOtherReader(
  services: Services,
  { kind, consumer, topic }: History,
  shard: Shard,
  record: Omit<StoredRecord, 'offset'>,
): Promise<boolean> {
  // a message that a bridge could not take in was never published
  if (kind === 'bridge') return !consumer.endsWith(' (in)');
  // a RocketMQ group's retry topic is its own
  if (kind === 'group') return topic !== `.RETRY.${consumer.replaceAll('%', '.').replaceAll('|', '.-.')}`;
  return kind !== 'amqp' || !(await isOnlyForWorkQueue(services, shard, record));
}

/** A shared topic is kept for readers that have not come yet, so it always counts as read by others. */
async function isOnlyForWorkQueue(
  { storage, clock }: Services,
  shard: Shard,
  record: Omit<StoredRecord, 'offset'>,
): Promise<boolean> {
  const [{ topic, index }, services] = [shard, servicesOf(storage)];
  const isOwn = getTopicHold(topic) !== undefined && endOfTopic(storage, topic) === 'when-read';
  if (!isOwn || services.holds.on(topic).length !== 1) return false;
  const question = { topic, shard: index, before: Number.MAX_SAFE_INTEGER, purpose: 'work-queue' } as const;
  const claims = services.readers.claims({ ...question, isUrgent: true });
  if (!(await settlesWithin(clock, READERS_TIMEOUT_MS, claims)))
    throw new StorageError(
      'TIMEOUT',
      `the readers of ${topic.name} did not say in time whether they read the message`,
      {
        hint: 'Try again. To append it to the topic anyway, confirm with --yes, or with "mayReachAll": true in the Admin API',
      },
    );
  const { committed } = await shard.offsets();
  return readerOwed(await claims, { ...record, offset: committed }) === undefined;
}
