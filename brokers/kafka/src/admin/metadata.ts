import { filteredName, topicInTenant } from '@robustmq/broker-common';
import { isStorageError, type Topic } from '@robustmq/core';
import { isShardLimitError, wouldAllow } from '@robustmq/core/internal';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, NO_RESPONSE, type RequestContext } from '../api/api.ts';
import { authorizedOperations } from '../api/authorized-operations.ts';
import { autoCreate } from '../api/changes.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { isFailure } from '../api/partition.ts';
import type { TopicRef } from '../api/topic-ref.ts';
import { ERRORS } from '../error-codes.ts';
import { isFiltered, unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { isView } from '../filtered/topic-view.ts';
import { GROUPS_TOPIC, listedTopics, OFFSETS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import { metadataRequest, metadataResponse } from '../schema/metadata.ts';
import { type Decoded, listOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { collidingTopic } from './name-collision.ts';
import { NominalReplicas } from './nominal-replicas.ts';

type Request = Decoded<typeof metadataRequest>;

const OPERATIONS_OMITTED = -2147483648;

export const metadata: Api = defineApi({
  key: 3,
  name: 'Metadata',
  request: metadataRequest,
  response: metadataResponse,
  async handle(request, context) {
    const { node, storage } = context.services;
    if (storage.isIsolated?.() === true && needsCluster(request, context)) {
      context.disconnectIsolated();
      return NO_RESPONSE;
    }
    return {
      brokers: clusterBrokers(context),
      clusterId: node.clusterId,
      controllerId: node.id,
      topics: await (isForAll(request, context) ? describeAllTopics : describeNamedTopics)(request, context),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? authorizedOperations(context, { type: 'cluster' })
        : OPERATIONS_OMITTED,
      errorCode: ERRORS.NONE,
    };
  },
});

function isForAll({ topics }: Request, { version }: RequestContext): boolean {
  return topics === null || (version === 0 && topics.length === 0);
}

/**
 * Whether an isolated node's answer could be out of date: a requested topic may have been created, or its shards may
 * have moved, since the node was cut off.
 */
function needsCluster(request: Request, context: RequestContext): boolean {
  const { storage } = context.services;
  const canMove = (topic: Topic): boolean => storage.outlivesNode?.(topic) === true;
  if (isForAll(request, context)) return [...storage.topics()].some((topic) => !topic.internal && canMove(topic));
  return (request.topics ?? []).some((ref) => {
    const found = readableTopic(context, 'describe', ref);
    return isFailure(found) ? found.error !== 'TOPIC_AUTHORIZATION_FAILED' : canMove(unfiltered(found));
  });
}

async function describeAllTopics(request: Request, context: RequestContext) {
  const { storage, authorizer } = context.services;
  const answers = await context.pace.map(listedTopics(storage), (topic) => {
    const name = clientName(context.principal, topic);
    return name !== undefined && wouldAllow(authorizer, context.principal, 'describe', { type: 'topic', name })
      ? describe(topic, request, context)
      : undefined;
  });
  return answers.filter((answer) => answer !== undefined);
}

async function describeNamedTopics(request: Request, context: RequestContext) {
  const resolving = context.services.filtered.resolveIds(request.topics ?? []);
  if (resolving !== undefined) await resolving;
  const answer = async (ref: TopicRef) => {
    const found = await findOrCreate(ref, request, context);
    return isFailure(found) ? errorResult(ref, found, context) : describe(found, request, context);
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
  const { services, principal, logger } = context;
  const name = ref.name ?? '';
  // a filtered topic name never auto-creates the topic; the consumer waits for it
  if (filteredName(name) !== undefined) return found;
  if (name === OFFSETS_TOPIC) return request.allowAutoTopicCreation ? createOffsetsTopic(ref, context) : found;
  if (!request.allowAutoTopicCreation) {
    const validation = services.storage.createTopic(topicInTenant(principal, name), { validateOnly: true });
    return validation.then(
      () => found,
      (error: unknown) =>
        isStorageError(error, 'TOPIC_INVALID') && !isShardLimitError(error) ? failureOf(error, logger) : found,
    );
  }
  if (!services.authorizer.authorize(principal, 'create', { type: 'topic', name })) return found;
  if (collidingTopic(name, context) !== undefined) return found;
  try {
    return await autoCreate(name, context);
  } catch (error) {
    return creationFailure(error, context);
  }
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

/**
 * Builds the Metadata entry of a topic. It uses only in-memory state and opens no shard, because a topic may have
 * thousands of unused shards.
 */
function describe(found: Topic, request: Request, context: RequestContext) {
  const topic = unfiltered(found);
  const name = clientName(context.principal, isFiltered(found) ? topic : found) ?? '';
  const replicas = new NominalReplicas(topic, context.services);
  return {
    errorCode: ERRORS.NONE,
    name: isFiltered(found) ? found.name : name,
    topicId: isView(found) ? found.uuid : topic.id,
    isInternal: topic.internal,
    partitions: listOf(topic.shards, (index) => describePartition(topic, index, replicas, context)),
    topicAuthorizedOperations: request.includeTopicAuthorizedOperations
      ? authorizedOperations(context, { type: 'topic', name })
      : OPERATIONS_OMITTED,
  };
}

function describePartition(
  topic: Topic,
  partitionIndex: number,
  replicas: NominalReplicas,
  { services }: RequestContext,
) {
  const owner = services.storage.ownerOf(topic, partitionIndex);
  const replicaNodes = replicas.of(partitionIndex, owner.node);
  const rest = { partitionIndex, leaderEpoch: owner.epoch, replicaNodes };
  return owner.unavailable === undefined || staysWithOtherNode(topic, owner.node, services)
    ? {
        errorCode: ERRORS.NONE,
        leaderId: owner.node,
        isrNodes: replicas.inSync(replicaNodes),
        offlineReplicas: [],
        ...rest,
      }
    : { errorCode: ERRORS.LEADER_NOT_AVAILABLE, leaderId: -1, isrNodes: [], offlineReplicas: replicaNodes, ...rest };
}

/**
 * Whether the shard is known to be still on its owner, although this node is isolated and cannot confirm that. A shard
 * on another node's local disk cannot move, so clients can still be sent to that node.
 */
function staysWithOtherNode(topic: Topic, owner: number, { storage, node }: RequestContext['services']): boolean {
  if (owner === node.id || storage.isIsolated?.() !== true || storage.outlivesNode?.(topic) === true) return false;
  return storage.nodes?.().some(({ id }) => id === owner) === true;
}
