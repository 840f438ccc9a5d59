/** Decides whether an AMQP queue that has created a topic may delete its records, or must leave them to others. */
import type { StorageAdapter, Topic, TopicOverrides } from '@robustmq/core';
import { isStreamTopic } from '@robustmq/core/internal/settings';
import { configurationOf } from './configured-topics.ts';
import { RETAINED_ANNOTATION } from './name-claims.ts';

/** Set on a topic that a queue has created. The value is the queue's id while the topic is that queue's own. */
export const CREATED_FOR_ANNOTATION = 'amqp.queue';
/** That value for a topic that the configuration or an operator shares. A queue never deletes its records. */
export const SHARED_TOPIC = 'shared';
/** That value for a topic that has outlived its queue. */
export const DELETED_QUEUE = 'deleted';
/**
 * Set on a topic that is deleted once its records are no longer needed. The value is the sum of its end offsets when
 * its queue was deleted, or empty if that was unknown.
 */
export const LEFTOVER_ANNOTATION = 'amqp.leftover';
/** While its stream has no limits, the topic's retention applies. */
export const FOLLOWS_ANNOTATION = 'amqp.follows-retention';
/** The queue expires or deletes itself. */
export const TEMPORARY_ANNOTATION = 'amqp.temporary';

/** When a topic ends, once its queue is deleted. */
export function endOfTopic(storage: StorageAdapter, topic: Topic): 'when-read' | 'when-empty' | 'never' {
  const { [CREATED_FOR_ANNOTATION]: creator, [RETAINED_ANNOTATION]: retained } = topic.annotations ?? {};
  if (creator === undefined || retained !== undefined) return 'never';
  if (creator !== SHARED_TOPIC && !shouldBeShared(storage, topic)) return 'when-read';
  return isSharedByName(storage, topic) ? 'never' : 'when-empty';
}

/** Whether an operator has set up this topic for several readers, as opposed to keeping the records of all topics. */
export function isSharedByName(storage: StorageAdapter, topic: Topic): boolean {
  const { name, annotations, origins } = topic;
  const { isNamed } = configurationOf(storage, name, annotations);
  if (annotations?.[CREATED_FOR_ANNOTATION] !== SHARED_TOPIC) return isNamed && shouldBeShared(storage, topic);
  return isNamed || origins['retention.ms'] === 'topic' || origins['retention.bytes'] === 'topic';
}

/** Whether an earlier queue's topic was kept only from deletion, so that the next queue or stream owns it again. */
export function returnsToQueue(storage: StorageAdapter, topic: Topic, isStream: boolean): boolean {
  const { name, annotations = {}, origins } = topic;
  if (annotations[CREATED_FOR_ANNOTATION] !== DELETED_QUEUE || origins['retention.ms'] === 'topic') return false;
  if (!shouldBeShared(storage, topic)) return RETAINED_ANNOTATION in annotations || LEFTOVER_ANNOTATION in annotations;
  return isStream && !configurationOf(storage, name, annotations).hasRetention;
}

/** An operator who gives a queue's topic a retention, or returns it to the configured one, shares that topic. */
export function withSharing(storage: StorageAdapter, name: string, changes: TopicOverrides): TopicOverrides {
  const topic = storage.topic(name);
  const limits = Object.values(changes.retention ?? {});
  if (limits.length === 0 || topic === undefined || !isCreatedByQueue(topic)) return changes;
  const isStream = isStreamTopic(topic);
  // a stream deletes nothing before its retention
  const isChosen = !isStream && limits.some((limit) => limit !== null);
  if (!isChosen && !shouldBeShared(storage, topic)) return changes;
  const shared = { [CREATED_FOR_ANNOTATION]: SHARED_TOPIC, ...(isStream && { [FOLLOWS_ANNOTATION]: 'true' }) };
  return { ...changes, annotations: { ...changes.annotations, ...shared } };
}

/** Whether the configuration keeps the records of a topic that a queue has created. */
export function shouldBeShared(storage: StorageAdapter, { name, annotations }: Topic): boolean {
  const { isShared, sharesTemporary } = configurationOf(storage, name, annotations);
  return annotations?.[TEMPORARY_ANNOTATION] ? sharesTemporary : isShared;
}

function isCreatedByQueue({ annotations }: Topic): boolean {
  return ![SHARED_TOPIC, undefined].includes(annotations?.[CREATED_FOR_ANNOTATION]);
}
