import { filteredName, topicInTenant } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, NO_RESPONSE, type RequestContext } from '../api/api.ts';
import { authorizedOperations } from '../api/authorized-operations.ts';
import { autoCreate } from '../api/changes.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { isFailure } from '../api/partition.ts';
import type { TopicRef } from '../api/topic-ref.ts';
import { ERRORS } from '../error-codes.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { GROUPS_TOPIC, OFFSETS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import { metadataSchema } from '../schema/metadata.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { collidingTopic } from './name-collision.ts';
import {
  describeTopic,
  explainMissing,
  mapVisibleTopics,
  mayBeOutdated,
  OPERATIONS_OMITTED,
} from './topic-metadata.ts';

type Request = RequestOf<typeof metadataSchema>;

export const metadata: Api = defineApi(metadataSchema, async (request, context) => {
  const { node } = context.services;
  const isAll = isForAll(request, context);
  if (mayBeOutdated(isAll ? 'all' : (request.topics ?? []), context)) {
    context.disconnectIsolated();
    return NO_RESPONSE;
  }
  return {
    brokers: clusterBrokers(context),
    clusterId: node.clusterId,
    controllerId: node.id,
    topics: await (isAll
      ? mapVisibleTopics(context, (topic) => describeTopic(topic, request.includeTopicAuthorizedOperations, context))
      : describeNamedTopics(request, context)),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? authorizedOperations(context, { type: 'cluster' })
      : OPERATIONS_OMITTED,
    errorCode: ERRORS.NONE,
  };
});

function isForAll({ topics }: Request, { version }: RequestContext): boolean {
  return topics === null || (version === 0 && topics.length === 0);
}

async function describeNamedTopics(request: Request, context: RequestContext) {
  const resolving = context.services.filtered.resolveIds(request.topics ?? []);
  if (resolving !== undefined) await resolving;
  const answer = async (ref: TopicRef) => {
    const found = await findOrCreate(ref, request, context);
    return isFailure(found)
      ? errorResult(ref, found, context)
      : describeTopic(found, request.includeTopicAuthorizedOperations, context);
  };
  const unique = new Map<string, TopicRef>();
  await context.pace.map(request.topics ?? [], (ref) => void unique.set(`${ref.topicId}/${ref.name}`, ref));
  return context.pace.map([...unique.values()], answer, MAX_CONCURRENT_CHANGES);
}

async function findOrCreate(ref: TopicRef, request: Request, context: RequestContext): Promise<Topic | KafkaFailure> {
  if (context.version < 12 && ref.topicId !== ZERO_UUID)
    return failure('INVALID_REQUEST', 'looking up topics by id requires Metadata version 12 or later');
  const found = readableTopic(context, 'describe', ref);
  if (!isFailure(found) || found.error !== 'UNKNOWN_TOPIC_OR_PARTITION') return found;
  const { services, principal } = context;
  const name = ref.name ?? '';
  // a filtered topic name never auto-creates the topic; the consumer waits for it
  if (filteredName(name) !== undefined) return found;
  if (name === OFFSETS_TOPIC) return request.allowAutoTopicCreation ? createOffsetsTopic(ref, context) : found;
  if (!request.allowAutoTopicCreation) return explainMissing(name, found, context);
  // Java's producer retries other errors until its timeout, although a mirror would refuse its records too
  const { mirrors } = servicesOf(services.storage);
  if (mirrors.reservedFor(topicInTenant(principal, name)) !== undefined && !isConsumer(context))
    return failure('INVALID_TOPIC_EXCEPTION', `the name ${name} is reserved for a mirror`);
  if (!services.authorizer.authorize(principal, 'create', { type: 'topic', name })) return found;
  if (collidingTopic(name, context) !== undefined) return found;
  try {
    return await autoCreate(name, context);
  } catch (error) {
    return creationFailure(error, context);
  }
}

/** Java's consumer also asks to create its topics, and should wait for the mirror. Only its usual id tells it apart. */
function isConsumer({ clientId }: RequestContext): boolean {
  return /consumer(?!.*producer)/i.test(clientId ?? '');
}

/**
 * Creates `__consumer_offsets` for a lag monitor that starts before the first group. This needs no permission to create
 * topics, because the first group would create it without one too.
 */
function createOffsetsTopic(ref: TopicRef, context: RequestContext): Promise<Topic | KafkaFailure> {
  return context.services.storage.internalTopic(GROUPS_TOPIC).then(
    () => readableTopic(context, 'describe', ref),
    (error: unknown) => creationFailure(error, context),
  );
}

function creationFailure(error: unknown, { logger }: RequestContext): KafkaFailure {
  const failed = failureOf(error, logger);
  // clients retry a topic without a leader, but give up on most other error codes
  return RETRIABLE_ERRORS.has(failed.error) ? failure('LEADER_NOT_AVAILABLE', failed.message) : failed;
}

const RETRIABLE_ERRORS: ReadonlySet<string> = new Set([
  'REQUEST_TIMED_OUT',
  'NOT_ENOUGH_REPLICAS',
  'KAFKA_STORAGE_ERROR',
  'NOT_LEADER_OR_FOLLOWER',
]);

function errorResult({ name, topicId }: TopicRef, failed: KafkaFailure, { services, version }: RequestContext) {
  services.metrics.error(failed.code);
  // a topic requested by an unknown id has a null name, which versions before 12 cannot express
  const shownName = topicId === ZERO_UUID || version < 12 ? (name ?? '') : null;
  return { errorCode: failed.code, name: shownName, topicId, partitions: [] };
}
