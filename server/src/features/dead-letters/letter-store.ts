import { deadLetterTopicOf, letterTopicOf } from '@robustmq/broker-common/internal/queue';
import type { Shard } from '@robustmq/core';
import type { AdminContext } from '../../admin/context.ts';
import { BUILT_IN_LETTERS_SUFFIX, guardOfLetters } from '../../admin/paths.ts';
import { findTopic } from '../topics/topic-routes.ts';

/**
 * The shards of a dead-letter topic, or of `TOPIC:dead`. Either is created only when its first dead letter arrives.
 * @throws TOPIC_UNKNOWN
 */
export function shardsOfLetters(context: AdminContext, name: string): readonly Shard[] {
  const storage = context.storage();
  if (name.endsWith(BUILT_IN_LETTERS_SUFFIX)) {
    const topic = storage.topic(letterTopicOf(findTopic(context, guardOfLetters(name))));
    return topic === undefined ? [] : storage.shards(topic);
  }
  const isNotCreatedYet =
    storage.topic(name) === undefined && [...storage.topics()].some((one) => deadLetterTopicOf(one) === name);
  return isNotCreatedYet ? [] : storage.shards(findTopic(context, name));
}
