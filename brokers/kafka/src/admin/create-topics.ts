import { createTopicFor, topicInTenant } from '@robustmq/broker-common/internal/topics';
import { isStorageError, type Topic, type TopicOverrides } from '@robustmq/core';
import { isShardLimitError } from '@robustmq/core/internal/topics';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { findOffsetsTopic } from '../offsets-topic/offsets-topic.ts';
import { createTopicsSchema } from '../schema/create-topics.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { settingsFailure } from './alter-resource.ts';
import { collidingTopic } from './name-collision.ts';
import { NominalReplicas, withFactor } from './nominal-replicas.ts';
import { checkReplication, factorOfAssignments } from './replication.ts';
import { overridesOf, shownConfigs, withinBatchLimit } from './topic-configs.ts';

type TopicRequest = RequestOf<typeof createTopicsSchema>['topics'][number];

export const createTopics: Api = defineApi(createTopicsSchema, async ({ topics, validateOnly }, context) => {
  const byName = new Map(topics.map((wanted) => [wanted.name, wanted]));
  const duplicates = new Set(topics.filter((wanted) => byName.get(wanted.name) !== wanted).map(({ name }) => name));
  const answer = async ([name, wanted]: [string, TopicRequest]) => {
    const result = duplicates.has(name)
      ? failure('INVALID_REQUEST', `the request names ${name} more than once`)
      : await create(wanted, validateOnly, context);
    return isFailure(result) ? errorResult(name, result, context) : successResult(name, result, validateOnly, context);
  };
  return { topics: await context.pace.map([...byName], answer, MAX_CONCURRENT_CHANGES) };
});

async function create(
  wanted: TopicRequest,
  validateOnly: boolean,
  context: RequestContext,
): Promise<Topic | KafkaFailure> {
  const { services, principal, logger } = context;
  const { storage } = services;
  if (!services.authorizer.authorize(principal, 'create', { type: 'topic', name: wanted.name }))
    return failure('TOPIC_AUTHORIZATION_FAILED', `${principal.name} may not create topic ${wanted.name}`);
  const name = topicInTenant(principal, wanted.name);
  if ((storage.topic(name) ?? findOffsetsTopic(storage, byName(name))) !== undefined)
    return failure('TOPIC_ALREADY_EXISTS', `topic ${wanted.name} exists already`);
  const other = collidingTopic(wanted.name, context);
  if (other !== undefined)
    return failure('INVALID_TOPIC_EXCEPTION', `${wanted.name} collides with ${clientName(principal, other)}`);
  const shards = partitionCount(wanted);
  if (typeof shards === 'object') return shards;
  const { assignments, configs } = wanted;
  const brokers = clusterBrokers(context).map(({ nodeId }) => nodeId);
  const replicationFactor =
    assignments.length > 0 ? factorOfAssignments(assignments, brokers) : wanted.replicationFactor;
  if (typeof replicationFactor === 'object') return replicationFactor;
  const configured = overridesOf(configs);
  if (isFailure(configured)) return configured;
  const replicated = replicationFactor === -1 ? configured : withFactor(configured, replicationFactor);
  const requested = shards === undefined ? replicated : { ...replicated, shards };
  const make = (overrides: TopicOverrides, isTest: boolean): Promise<Topic> =>
    createTopicFor(services, name, { mode: 'create', overrides, validateOnly: isTest });
  const validate = (overrides: TopicOverrides): Promise<Topic> => make(overrides, true);
  try {
    const overrides = await withinBatchLimit(requested, validate, storage);
    const refused = await checkReplication({ replicationFactor, configs }, () => validate(overrides), context);
    if (refused !== undefined) return refused;
    const topic = await make(overrides, validateOnly);
    if (!validateOnly)
      reportChange(context, 'create', { type: 'topic', name }, 'CreateTopics', { partitions: topic.shards, configs });
    return topic;
  } catch (error) {
    if (isShardLimitError(error) || !isStorageError(error, 'TOPIC_INVALID', 'NOT_SUPPORTED'))
      return failureOf(error, logger);
    // Storage uses one error code for invalid names and invalid settings, while Kafka has two. If the topic is also
    // rejected without settings, the name is the cause.
    return validate({}).then(
      () => settingsFailure(error, context),
      (nameError: unknown) => failureOf(nameError, logger),
    );
  }
}

/** Returns the requested partition count, or undefined to use the default. */
function partitionCount(wanted: TopicRequest): number | undefined | KafkaFailure {
  const { numPartitions, replicationFactor, assignments } = wanted;
  if (assignments.length > 0) {
    if (numPartitions !== -1 || replicationFactor !== -1)
      return failure(
        'INVALID_REQUEST',
        'the partition count and replication factor must be -1 when assignments are given',
      );
    const sorted = assignments.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
    if (sorted.every(({ partitionIndex }, i) => partitionIndex === i)) return assignments.length;
    return failure('INVALID_REPLICA_ASSIGNMENT', 'assignments must list each partition exactly once, starting at 0');
  }
  if (numPartitions === -1) return undefined;
  return numPartitions > 0 ? numPartitions : failure('INVALID_PARTITIONS', `${numPartitions} partitions`);
}

function errorResult(name: string, failed: KafkaFailure, context: RequestContext) {
  return { name, topicId: ZERO_UUID, ...outcomeOf(failed, context), configs: [] };
}

function successResult(name: string, topic: Topic, validateOnly: boolean, { services }: RequestContext) {
  return {
    name,
    topicId: validateOnly ? ZERO_UUID : topic.id,
    errorCode: ERRORS.NONE,
    errorMessage: null,
    numPartitions: topic.shards,
    replicationFactor: new NominalReplicas(topic, services).factor,
    configs: shownConfigs(topic, services.storage.topicDefaults.settings),
  };
}
