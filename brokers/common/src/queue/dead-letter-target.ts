/** A `deadLetterTopic` may name an AMQP queue, which is stored either in the topic of its name or in a separate one. */
import type { Authorizer, StorageAdapter, Topic } from '@robustmq/core';
import { getTopicHold, queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import { configurationOf, DERIVED_PREFIX } from '../topics/configured-topics.ts';
import { CREATED_FOR_ANNOTATION } from '../topics/queue-topics.ts';
import { deadLetterTopicOf } from './dead-letter.ts';
import { mayDeadLetterAuthor } from './dead-letter-author.ts';

/** The topic that gets this topic's dead letters. */
export function deadLetterTargetOf(
  storage: StorageAdapter,
  source: Topic,
  authorizer?: Authorizer,
): string | undefined {
  const named = deadLetterTopicOf(source);
  if (named === undefined || hasQueue(storage.topic(named))) return named;
  const other =
    queueOfSeparateTopic(named) ?? (isOfDefaultVhost(storage, source) ? SEPARATE_QUEUE_PREFIX + named : named);
  if (other === source.name || !hasQueue(storage.topic(other))) return named;
  return authorizer === undefined || mayDeadLetterAuthor(authorizer, source, 'write', other) ? other : named;
}

function hasQueue(topic: Topic | undefined): boolean {
  return topic !== undefined && getTopicHold(topic) !== undefined;
}

/**
 * Whether a RabbitMQ permission in the virtual host `/` can cover the topic's records. Anyone with such a permission
 * may declare a queue in a separate topic, and must not get other records that way.
 */
function isOfDefaultVhost(storage: StorageAdapter, topic: Topic): boolean {
  const { name, annotations } = topic;
  if (annotations?.[CREATED_FOR_ANNOTATION] === undefined || !hasQueue(topic)) return false;
  return name.startsWith(DERIVED_PREFIX)
    ? name.startsWith(SEPARATE_QUEUE_PREFIX)
    : !configurationOf(storage, name).isMapped;
}
