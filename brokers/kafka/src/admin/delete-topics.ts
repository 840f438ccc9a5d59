import { isStorageError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import type { TopicRef } from '../api/topic-ref.ts';
import { ERRORS } from '../error-codes.ts';
import { deleteTopicsSchema } from '../schema/delete-topics.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';

export const deleteTopics: Api = defineApi(deleteTopicsSchema, async (request, context) => {
  const refs: readonly TopicRef[] = [...request.topics, ...request.topicNames.map(byName)];
  // a topic listed twice is not deleted and gets one error response
  const unique = new Map(refs.map((ref) => [`${ref.name} ${ref.topicId}`, ref]));
  const kept = new Set(unique.values());
  const duplicates = new Set(refs.filter((ref) => !kept.has(ref)).map((ref) => `${ref.name} ${ref.topicId}`));
  const deadline = request.timeoutMs > 0 ? context.services.clock.monotonic() + request.timeoutMs : undefined;
  const answer = ([id, ref]: [string, TopicRef]) => {
    const invalidReason = duplicates.has(id) ? 'the topic is named twice' : validateTopicRef(ref);
    return invalidReason === undefined
      ? remove(ref, context, deadline)
      : errorResult(ref, failure('INVALID_REQUEST', invalidReason), context);
  };
  return { responses: await context.pace.map([...unique], answer, MAX_CONCURRENT_CHANGES) };
});

function validateTopicRef({ name, topicId }: TopicRef): string | undefined {
  if (topicId === ZERO_UUID) return typeof name === 'string' ? undefined : 'specify a topic name or a topic id';
  return typeof name === 'string' ? 'specify a topic name or a topic id, not both' : undefined;
}

async function remove(ref: TopicRef, context: RequestContext, deadline: number | undefined) {
  const { services, principal, logger } = context;
  const topic = topicFor(context, 'delete', ref);
  if (isFailure(topic)) return errorResult(ref, topic, context);
  if (topic.internal)
    return errorResult(ref, failure('INVALID_TOPIC_EXCEPTION', 'an internal topic cannot be deleted'), context);
  try {
    const { storage, clock } = services;
    const deleted = storage
      .deleteTopic(topic.name)
      .then(() => reportChange(context, 'delete', { type: 'topic', name: topic.name }, 'DeleteTopics'));
    // as in Kafka, a timeout does not cancel a deletion that has begun
    if (deadline === undefined || tableSettingsOf(topic.settings) === undefined) await deleted;
    else if (!(await settlesWithin(clock, Math.max(0, deadline - clock.monotonic()), deleted)))
      return errorResult(ref, failure('REQUEST_TIMED_OUT', 'the deletion is still waiting for the table'), context);
  } catch (error) {
    const failed = failureOf(error, logger);
    const isStalled = isStorageError(error, 'BACKPRESSURE');
    return errorResult(ref, isStalled ? failure('REQUEST_TIMED_OUT', failed.message) : failed, context);
  }
  return { name: clientName(principal, topic) ?? null, topicId: topic.id, errorCode: ERRORS.NONE };
}

function errorResult({ name, topicId }: TopicRef, failed: KafkaFailure, context: RequestContext) {
  const shownName = context.version < 6 ? (name ?? '') : (name ?? null);
  return { name: shownName, topicId, ...outcomeOf(failed, context) };
}
