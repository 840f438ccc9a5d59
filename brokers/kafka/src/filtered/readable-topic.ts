import { filteredName, RecordFilter } from '@robustmq/broker-common/internal/topics';
import { type Operation, RobustError, type Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { byName, isFailure, topicFor, topicOrOffsetsFor } from '../api/partition.ts';
import type { TopicRef } from '../api/topic-ref.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { findTopic } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import type { FilteredTopic } from './filtered-topics.ts';

/**
 * Like {@link topicFor}, but for consumer requests. The name may include a filter, in which case the source topic's
 * permissions apply.
 */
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
  const source = topicFor(context, operation, byName(parts.source));
  const found = isFailure(source) ? (validateFilter(parts.filter) ?? source) : filtered.of(source, name);
  if (found instanceof RobustError) {
    // logged because a Metadata response has no error message field
    context.logger.warn({ topic: name.slice(0, 300), reason: found.message }, 'a filtered topic cannot be read');
    return failure('INVALID_TOPIC_EXCEPTION', found.message);
  }
  // the source topic was deleted, or recreated under the same name
  const isOutdated =
    byId && (isFailure(found) ? found.error === 'UNKNOWN_TOPIC_OR_PARTITION' : found.uuid !== ref.topicId);
  return isOutdated ? failure('UNKNOWN_TOPIC_ID', `unknown topic id ${ref.topicId}`) : found;
}

/**
 * An invalid filter is reported even if the topic is missing, because the client would otherwise wait for the topic.
 */
function validateFilter(filter: string): RobustError | undefined {
  const parsed = RecordFilter.parse(filter);
  return parsed instanceof RobustError ? parsed : undefined;
}
