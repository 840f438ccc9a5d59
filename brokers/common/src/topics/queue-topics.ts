/** Decides whether an AMQP queue that has created a topic may delete its records, or must leave them to others. */
import type { StorageAdapter, Topic, TopicOverrides } from '@robustmq/core';
import { holdOn, isStreamTopic } from '@robustmq/core/internal';
import { configurationOf } from './configured-topics.ts';
import { RETAINED_ANNOTATION } from './name-claims.ts';

/** Set on a topic that a queue has created. The value is the queue's id while the topic is that queue's own. */
export const CREATED_FOR_ANNOTATION = 'amqp.queue';
/** That value for a topic that the configuration or an operator shares. No release deletes its records for a queue. */
export const SHARED_TOPIC = 'shared';
/** That value for a topic that has outlived its queue. */
export const DELETED_QUEUE = 'deleted';
/** While its stream has no limits, the topic's retention applies. */
export const FOLLOWS_ANNOTATION = 'amqp.follows-retention';
/** The queue expires or deletes itself. */
export const TEMPORARY_ANNOTATION = 'amqp.temporary';
/** Set by releases up to 0.1.2 while a queue's retention replaces the topic's. It has the settings to restore. */
export const SUSPENSION_ANNOTATION = 'amqp.suspended-retention';

/** Whether the queue's own topic is deleted with the queue. */
export function endsWithQueue(storage: StorageAdapter, topic: Topic): boolean {
  return topic.annotations?.[RETAINED_ANNOTATION] === undefined && !shouldBeShared(storage, topic);
}

/** Whether an earlier queue's topic was kept only from deletion, so that the next queue or stream owns it again. */
export function returnsToQueue(storage: StorageAdapter, topic: Topic, isStream: boolean): boolean {
  const { name, annotations = {}, origins } = topic;
  if (annotations[CREATED_FOR_ANNOTATION] !== DELETED_QUEUE || origins['retention.ms'] === 'topic') return false;
  if (!shouldBeShared(storage, topic)) return RETAINED_ANNOTATION in annotations;
  return isStream && !configurationOf(storage, name, annotations).hasRetention;
}

/** Whether the topic is a classic or quorum queue's own, and so loses each record soon after its acknowledgement. */
export function isWorkQueueTopic(topic: Topic): boolean {
  const owner = topic.annotations?.[CREATED_FOR_ANNOTATION];
  const hold = owner === undefined ? undefined : holdOn(topic);
  return hold !== undefined && hold.id === owner && hold.retention === undefined;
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

/** The flags of `topic alter` that give a topic what it would have if another client had created it. */
export function repairFlags(storage: StorageAdapter, topic: Topic): string[] {
  const { name, annotations = {}, origins, settings } = topic;
  if (topic.internal || topic.mirror !== undefined || !shouldBeShared(storage, topic)) return [];
  const { shards = 0, mappedShards = 0, hasRetention } = configurationOf(storage, name, annotations);
  // a stream keeps its own limits, unless the operator has chosen a retention
  const keepsLimits = isStreamTopic(topic) && !hasRetention;
  const isOfQueue = isCreatedByQueue(topic) && !keepsLimits;
  const hasNoLimit = (limit: 'ms' | 'bytes'): boolean =>
    origins[`retention.${limit}`] === 'topic' && settings.retention[limit] < 0;
  const isSuspended = SUSPENSION_ANNOTATION in annotations && hasNoLimit('ms');
  const resets = Object.entries({
    'retention.ms': (isOfQueue && (holdOn(topic) !== undefined || origins['retention.ms'] === 'topic')) || isSuspended,
    'retention.bytes': (isOfQueue && origins['retention.bytes'] === 'topic') || (isSuspended && hasNoLimit('bytes')),
    cleanup: isOfQueue && origins.cleanup === 'topic' && settings.cleanup === 'delete',
    messageTtlMs: isOfQueue && origins.messageTtlMs === 'topic' && settings.messageTtlMs === -1,
  }).flatMap(([path, isShaped]) => (isShaped ? `--reset ${path}` : []));
  // any other topic with its own count may have got it from an administrator
  const wanted = isCreatedByQueue(topic) ? shards : origins.shards === 'topic' ? 0 : mappedShards;
  return topic.shards < wanted ? [`--shards ${wanted}`, ...resets] : resets;
}

function isCreatedByQueue({ annotations }: Topic): boolean {
  return ![SHARED_TOPIC, undefined].includes(annotations?.[CREATED_FOR_ANNOTATION]);
}

function shouldBeShared(storage: StorageAdapter, { name, annotations }: Topic): boolean {
  const { isShared, sharesTemporary } = configurationOf(storage, name, annotations);
  return annotations?.[TEMPORARY_ANNOTATION] ? sharesTemporary : isShared;
}
