import { topicInTenant } from '@robustmq/broker-common';
import { isStorageError, type Topic, type TopicOverrides } from '@robustmq/core';
import { type Api, CHANGES_AT_ONCE, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { findOffsetsTopic } from '../offsets-topic/offsets-topic.ts';
import { createTopicsRequest, createTopicsResponse } from '../schema/create-topics.ts';
import type { Decoded } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { settingsFailure } from './alter-resource.ts';
import { collidingTopic } from './name-collision.ts';
import { NominalReplicas, withFactor } from './nominal-replicas.ts';
import { checkReplication, factorOfAssignments } from './replication.ts';
import { overridesOf, shownConfigs, withinBatchLimit } from './topic-configs.ts';

type Wanted = Decoded<typeof createTopicsRequest>['topics'][number];

export const createTopics: Api = defineApi({
  key: 19,
  name: 'CreateTopics',
  request: createTopicsRequest,
  response: createTopicsResponse,
  async handle({ topics, validateOnly }, context) {
    const byName = new Map(topics.map((wanted) => [wanted.name, wanted]));
    const twice = new Set(topics.filter((wanted) => byName.get(wanted.name) !== wanted).map(({ name }) => name));
    const answer = async ([name, wanted]: [string, Wanted]) => {
      const result = twice.has(name)
        ? failure('INVALID_REQUEST', `the request names ${name} more than once`)
        : await create(wanted, validateOnly, context);
      return isFailure(result) ? refusal(name, result, context) : created(name, result, validateOnly, context);
    };
    return { topics: await context.pace.map([...byName], answer, CHANGES_AT_ONCE) };
  },
});

async function create(wanted: Wanted, validateOnly: boolean, context: RequestContext): Promise<Topic | KafkaFailure> {
  const { services, principal, logger } = context;
  const { storage } = services;
  if (!services.authorizer.authorize(principal, 'create', { type: 'topic', name: wanted.name }))
    return failure('TOPIC_AUTHORIZATION_FAILED', `${principal.name} may not create topic ${wanted.name}`);
  const name = topicInTenant(principal, wanted.name);
  if ((storage.topic(name) ?? findOffsetsTopic(storage, { name, topicId: ZERO_UUID })) !== undefined)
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
  const validate = (overrides: TopicOverrides) => storage.createTopic(name, { overrides, validateOnly: true });
  try {
    const overrides = await withinBatchLimit(requested, validate, storage);
    const refused = await checkReplication({ replicationFactor, configs }, () => validate(overrides), context);
    if (refused !== undefined) return refused;
    const topic = await storage.createTopic(name, { overrides, validateOnly });
    if (!validateOnly)
      reportChange(context, 'create', { type: 'topic', name }, 'CreateTopics', { partitions: topic.shards, configs });
    return topic;
  } catch (error) {
    if (!isStorageError(error, 'TOPIC_INVALID', 'NOT_SUPPORTED')) return failureOf(error, logger);
    // the store has one code for names and settings, Kafka has two: a name that is refused without any settings is to blame itself
    return storage.createTopic(name, { validateOnly: true }).then(
      () => settingsFailure(error, context),
      (alone: unknown) => failureOf(alone, logger),
    );
  }
}

/** @returns undefined for the default */
function partitionCount(wanted: Wanted): number | undefined | KafkaFailure {
  const { numPartitions, replicationFactor, assignments } = wanted;
  if (assignments.length > 0) {
    if (numPartitions !== -1 || replicationFactor !== -1)
      return failure('INVALID_REQUEST', 'with assignments, the numbers of partitions and replicas have to be -1');
    const asked = assignments.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
    if (asked.every(({ partitionIndex }, i) => partitionIndex === i)) return assignments.length;
    return failure('INVALID_REPLICA_ASSIGNMENT', 'each partition from 0 on has to be assigned once');
  }
  if (numPartitions === -1) return undefined;
  return numPartitions > 0 ? numPartitions : failure('INVALID_PARTITIONS', `${numPartitions} partitions`);
}

function refusal(name: string, told: KafkaFailure, { services }: RequestContext) {
  services.metrics.error(told.code);
  return { name, topicId: ZERO_UUID, errorCode: told.code, errorMessage: told.message, configs: [] };
}

function created(name: string, topic: Topic, validateOnly: boolean, { services }: RequestContext) {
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
