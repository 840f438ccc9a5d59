/** What Metadata and DescribeTopicPartitions report about topics. */

import { createTopicFor, filteredName, topicInTenant } from '@robustmq/broker-common/internal/topics';
import { isStorageError, type Topic } from '@robustmq/core';
import { isShardLimitError } from '@robustmq/core/internal/topics';
import type { RequestContext } from '../api/api.ts';
import { authorizedOperations, visibleName } from '../api/authorized-operations.ts';
import { isFailure } from '../api/partition.ts';
import type { TopicRef } from '../api/topic-ref.ts';
import { ERRORS } from '../error-codes.ts';
import { isFiltered, unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { isView } from '../filtered/topic-view.ts';
import { listedTopics, OFFSETS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import type { metadataSchema } from '../schema/metadata.ts';
import { type List, listOf, type ResponseOf } from '../schema/table.ts';
import { failureOf, isStoreDown, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { NominalReplicas } from './nominal-replicas.ts';

export const OPERATIONS_OMITTED = -2147483648;

type ElementOf<L> = L extends List<infer Element> ? Element : never;
type TopicMetadata = ElementOf<ResponseOf<typeof metadataSchema>['topics']>;

/**
 * Whether this node is isolated and its answer could be out of date: a requested topic may have been created, or its
 * shards may have moved, since the node was cut off.
 */
export function mayBeOutdated(topics: readonly TopicRef[] | 'all', context: RequestContext): boolean {
  const { storage } = context.services;
  if (!storage.placement.isIsolated()) return false;
  const canMove = (topic: Topic): boolean => storage.placement.outlivesNode(topic);
  if (topics === 'all') return [...storage.topics()].some((topic) => !topic.internal && canMove(topic));
  return topics.some((ref) => {
    const found = readableTopic(context, 'describe', ref);
    return isFailure(found) ? found.error !== 'TOPIC_AUTHORIZATION_FAILED' : canMove(unfiltered(found));
  });
}

/** Maps each topic that the client may describe. `name` is the client's name for the topic. */
export async function mapVisibleTopics<T extends object | string>(
  context: RequestContext,
  map: (topic: Topic, name: string) => T,
): Promise<T[]> {
  const results: T[] = [];
  await context.pace.map(listedTopics(context.services.storage), (topic) => {
    const name = visibleName(context, topic);
    if (name !== undefined) results.push(map(topic, name));
  });
  return results;
}

/** Replaces "unknown topic" with "invalid topic" if no topic can have this name. */
export async function explainMissing(
  name: string,
  missing: KafkaFailure,
  { services, principal, logger }: RequestContext,
): Promise<KafkaFailure> {
  if (missing.error !== 'UNKNOWN_TOPIC_OR_PARTITION' || name === OFFSETS_TOPIC || filteredName(name) !== undefined)
    return missing;
  return createTopicFor(services, topicInTenant(principal, name), { mode: 'create', validateOnly: true }).then(
    () => missing,
    (error: unknown) =>
      isStorageError(error, 'TOPIC_INVALID') && !isShardLimitError(error) ? failureOf(error, logger) : missing,
  );
}

/**
 * Builds the Metadata entry of a topic. It uses only in-memory state and opens no shard, because a topic may have
 * thousands of unused shards.
 */
export function describeTopic(found: Topic, withOperations: boolean, context: RequestContext): TopicMetadata {
  const topic = unfiltered(found);
  const name = clientName(context.principal, isFiltered(found) ? topic : found) ?? '';
  const replicas = new NominalReplicas(topic, context.services);
  return {
    errorCode: ERRORS.NONE,
    name: isFiltered(found) ? found.name : name,
    topicId: isView(found) ? found.uuid : topic.id,
    isInternal: topic.internal,
    partitions: listOf(topic.shards, (index) => describePartition(topic, index, replicas, context)),
    topicAuthorizedOperations: withOperations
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
  return owner.unavailable === undefined ||
    isStoreDown(owner.unavailable) ||
    staysWithOtherNode(topic, owner.node, services)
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
  if (owner === node.id || !storage.placement.isIsolated() || storage.placement.outlivesNode(topic)) return false;
  return storage.placement.nodes().some(({ id }) => id === owner);
}
