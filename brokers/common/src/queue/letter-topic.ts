/** The topics that have dead letters. */

import type { InternalTopic, Shard, StorageAdapter, Topic } from '@robustmq/core';
import { heldTopicOf } from '@robustmq/core/internal/broker';
import { servicesOf } from '@robustmq/core/internal/storage';
import { BRIDGE_DEAD_LETTER_PREFIX } from '../topics/name-claims.ts';
import { deadLetterTopicOf } from './dead-letter.ts';

/** With a topic's id, this is longer than the name of a bridge can be. */
const PREFIX = heldTopicOf('dead-letters-of-the-http-queues-that-read-the-topic-with-the-id.');

/** Stays when no setting names the topic any more. */
const ANNOTATION = 'queue.has-dead-letters';
/** RocketMQ's `%DLQ%GROUP`, as a topic name. No setting refers to such a topic. */
export const ROCKETMQ_DEAD_LETTER_PREFIX = '.DLQ.';

/** A topic, or one in a snapshot. */
export interface Named {
  readonly name: string;
  readonly annotations?: Readonly<Record<string, unknown>> | undefined;
}

/**
 * Where HTTP queues keep the dead letters of a topic that has no dead-letter topic. It is an internal topic, because an
 * ordinary one would show the messages to users who may not read their source. Like a bridge's log of held messages,
 * it has no retention, is trimmed by its owner, and is deleted with it.
 */
export function letterTopicOf({ id }: Pick<Topic, 'id'>): InternalTopic {
  return `${PREFIX}${id}` as InternalTopic; // the public union has only the fixed names
}

/** The names that topics have as their `deadLetterTopic`. */
export function namedLetterTopics(storage: StorageAdapter): Set<string> {
  return new Set([...storage.topics()].flatMap((topic) => deadLetterTopicOf(topic) ?? []));
}

/** @param named from {@link namedLetterTopics} */
export function mayHaveLetters(
  { name, internal, annotations }: Named & Pick<Topic, 'internal'>,
  named: ReadonlySet<string>,
): boolean {
  return !internal && (named.has(name) || isOfReader(name) || annotations?.[ANNOTATION] !== undefined);
}

/** The topics that may have dead letters of these sources. Those that only other topics name are left out. */
export function letterTopicsFor(
  storage: StorageAdapter,
  sources: readonly Topic[],
  named: ReadonlySet<string>,
): Topic[] {
  if (sources.length === 0) return [];
  const own = new Set(sources.flatMap((source) => [letterTopicOf(source), deadLetterTopicOf(source)]));
  return [...storage.topics()].filter(
    (topic) => own.has(topic.name) || (mayHaveLetters(topic, named) && !named.has(topic.name)),
  );
}

/** Marks a topic that is given dead letters. */
export async function noteLetters(storage: StorageAdapter, { name, internal, annotations }: Topic): Promise<void> {
  if (internal || isOfReader(name) || annotations?.[ANNOTATION] !== undefined) return;
  await storage.alterTopic(name, { annotations: { [ANNOTATION]: 'true' } });
}

/** Whether the topic is named after a RocketMQ group or a bridge. */
function isOfReader(name: string): boolean {
  return name.startsWith(ROCKETMQ_DEAD_LETTER_PREFIX) || name.startsWith(BRIDGE_DEAD_LETTER_PREFIX);
}

/** The id of the topic whose dead letters this one keeps, if it is such a topic. */
export function sourceIdOfLetterTopic({ name }: Named): string | undefined {
  return name.startsWith(PREFIX) ? name.slice(PREFIX.length) : undefined;
}

/** Deletes the letter topics of deleted topics, and trims the others. */
export async function cleanUpLetterTopics(
  storage: StorageAdapter,
  isMine: (topic: Topic) => Promise<boolean>,
  firstNeeded: (shard: Shard) => Promise<number>,
): Promise<void> {
  for (const topic of [...storage.topics()]) {
    const sourceId = sourceIdOfLetterTopic(topic);
    if (sourceId === undefined || !(await isMine(topic))) continue;
    const source = storage.topicById(sourceId);
    if (source === undefined) {
      if (await storage.isDeleted(sourceId)) await storage.deleteTopic(topic.name);
    } else if (source.undo === undefined || !(await servicesOf(storage).keptTopics.keepsEarlier(source)))
      for (const shard of storage.shards(topic)) {
        const before = await firstNeeded(shard);
        // a re-creation has hidden letters that an undo needs
        if (storage.topicById(sourceId)?.undo?.turn === source.undo?.turn) await shard.trim(before);
      }
  }
}
