import { filteredName, RecordFilter } from '@robustmq/broker-common';
import { type Operation, RobustError, type Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { isFailure, type TopicRef, topicFor, topicOrOffsetsFor } from '../api/partition.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { findTopic } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import type { FilteredTopic } from './filtered-topics.ts';

/** As {@link topicFor}, for what consumers ask: the name may have a filter, and then the permission is that of the topic before it. */
export function readableTopic(
  context: RequestContext,
  operation: Extract<Operation, 'read' | 'describe'>,
  ref: TopicRef,
): Topic | FilteredTopic | KafkaFailure {
  const { storage, filtered } = context.services;
  const byId = ref.topicId !== ZERO_UUID;
  const name = (byId ? filtered.nameOf(ref.topicId) : ref.name) ?? '';
  const parts = filteredName(name);
  if (parts === undefined || findTopic(storage, context.principal, ref) !== undefined)
    return topicOrOffsetsFor(context, operation, ref);
  const source = topicFor(context, operation, { name: parts.source, topicId: ZERO_UUID });
  const found = isFailure(source) ? (problemOf(parts.filter) ?? source) : filtered.of(source, name);
  if (found instanceof RobustError) {
    // Metadata has no room for a reason
    context.logger.warn({ topic: name.slice(0, 300), reason: found.message }, 'a filtered topic cannot be read');
    return failure('INVALID_TOPIC_EXCEPTION', found.message);
  }
  // its source is gone, or another one of that name
  const isOutdated =
    byId && (isFailure(found) ? found.error === 'UNKNOWN_TOPIC_OR_PARTITION' : found.uuid !== ref.topicId);
  return isOutdated ? failure('UNKNOWN_TOPIC_ID', `no topic has the id ${ref.topicId}`) : found;
}

/** Said also where the topic is missing: a client would wait for that. */
function problemOf(filter: string): RobustError | undefined {
  const parsed = RecordFilter.parse(filter);
  return parsed instanceof RobustError ? parsed : undefined;
}
