/**
 * `__consumer_offsets` is a read-only view of `__groups`, with the same partitions, leaders and offsets. Nothing is
 * stored under its name or id, so a request that does not know the view cannot reach the records behind it.
 */
import type { StorageAdapter, Topic } from '@robustmq/core';
import type { TopicRef } from '../api/topic-ref.ts';
import type { TopicView } from '../filtered/topic-view.ts';
import { ZERO_UUID } from '../wire/uuid.ts';

export const OFFSETS_TOPIC = '__consumer_offsets';
export const GROUPS_TOPIC = '__groups';

type Topics = Pick<StorageAdapter, 'topic'>;

const views = new WeakMap<Topic, TopicView>();

/**
 * Returns the `__consumer_offsets` view. As in Kafka, it does not exist until a client has used a group or requested
 * the topic.
 */
export function offsetsTopic(storage: Topics): TopicView | undefined {
  const source = storage.topic(GROUPS_TOPIC);
  if (source === undefined) return undefined;
  let view = views.get(source);
  if (view === undefined) {
    const id = siblingId(source.id);
    view = { ...source, name: OFFSETS_TOPIC, id, uuid: id, source };
    views.set(source, view);
  }
  return view;
}

/** Returns the `__consumer_offsets` view if the request names it. */
export function findOffsetsTopic(storage: Topics, { name, topicId }: TopicRef): TopicView | undefined {
  if (topicId === ZERO_UUID) return name === OFFSETS_TOPIC ? offsetsTopic(storage) : undefined;
  const view = offsetsTopic(storage);
  return view?.id === topicId ? view : undefined;
}

/** All topics that Kafka clients see. */
export function* listedTopics(storage: StorageAdapter): Generator<Topic> {
  yield* storage.topics();
  const view = offsetsTopic(storage);
  if (view !== undefined) yield view;
}

/** Flips the UUID's last bit, so that every node derives the same id without coordination. */
function siblingId(uuid: string): string {
  return uuid.slice(0, -1) + (Number.parseInt(uuid.slice(-1), 16) ^ 1).toString(16);
}
