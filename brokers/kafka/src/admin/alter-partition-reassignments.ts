import { isDeepStrictEqual } from 'node:util';
import type { Topic } from '@robustmq/core';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { alterPartitionReassignmentsSchema } from '../schema/alter-partition-reassignments.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { NominalReplicas, withFactor } from './nominal-replicas.ts';
import { checkReplication, factorOfAssignments } from './replication.ts';

type TopicRequest = RequestOf<typeof alterPartitionReassignmentsSchema>['topics'][number];

/**
 * Changes the replication factor of a topic. No data is moved, because the cluster places partitions itself. All
 * partitions of a topic get the same result.
 */
export const alterPartitionReassignments: Api = defineApi(
  alterPartitionReassignmentsSchema,
  async ({ topics, allowReplicationFactorChange }, context) => {
    const { services, principal, pace } = context;
    if (!services.authorizer.authorize(principal, 'alter', { type: 'cluster' })) {
      const errorCode = ERRORS.CLUSTER_AUTHORIZATION_FAILED;
      services.metrics.error(errorCode);
      return { errorCode, errorMessage: `${principal.name} may not alter the cluster`, responses: [] };
    }
    const answer = async (wanted: TopicRequest) => {
      const refused = await reassign(wanted, allowReplicationFactorChange, context).catch((error: unknown) =>
        failureOf(error, context.logger),
      );
      const result = outcomeOf(refused, context);
      const partitions = wanted.partitions.map(({ partitionIndex }) => ({ partitionIndex, ...result }));
      return { name: wanted.name, partitions };
    };
    const responses = await pace.map(topics, answer, MAX_CONCURRENT_CHANGES);
    return { allowReplicationFactorChange, errorCode: ERRORS.NONE, errorMessage: null, responses };
  },
);

async function reassign(
  { name, partitions }: TopicRequest,
  mayChangeFactor: boolean,
  context: RequestContext,
): Promise<KafkaFailure | undefined> {
  const { services } = context;
  const topic = topicFor(context, 'describe', byName(name));
  if (isFailure(topic)) return topic;
  if (topic.internal) return failure('INVALID_TOPIC_EXCEPTION', `${name} is an internal topic`);
  if (partitions.some(({ partitionIndex }) => partitionIndex < 0 || partitionIndex >= topic.shards))
    return failure('UNKNOWN_TOPIC_OR_PARTITION', `${name} has ${topic.shards} partitions`);
  if (partitions.some(({ replicas }) => replicas === null))
    return failure('NO_REASSIGNMENT_IN_PROGRESS', 'there is no reassignment to cancel');
  const current = new NominalReplicas(topic, services);
  const assignments = partitions.map(({ replicas }) => ({ brokerIds: replicas ?? [] }));
  const factor = factorOfAssignments(assignments, current.ids);
  if (typeof factor === 'object') return factor;
  if (factor === current.factor) return refuseMoves(topic, partitions, current, context);
  if (!mayChangeFactor)
    return failure(
      'INVALID_REPLICATION_FACTOR',
      `the replication factor would change from ${current.factor} to ${factor}`,
    );
  if (new Set(partitions.map(({ partitionIndex }) => partitionIndex)).size < topic.shards)
    return failure('INVALID_REPLICA_ASSIGNMENT', `to change the replication factor, name all partitions of ${name}`);
  const refused = await checkReplication({ replicationFactor: factor, configs: [] }, async () => topic, context);
  if (refused !== undefined) return refused;
  await services.storage.alterTopic(topic.name, withFactor({}, factor));
  reportChange(context, 'alter', { type: 'topic', name }, 'AlterPartitionReassignments', { replicationFactor: factor });
  return undefined;
}

function refuseMoves(
  topic: Topic,
  partitions: TopicRequest['partitions'],
  current: NominalReplicas,
  { services }: RequestContext,
): KafkaFailure | undefined {
  const isUnchanged = partitions.every(({ partitionIndex, replicas }) =>
    isDeepStrictEqual(replicas, current.of(partitionIndex, services.storage.ownerOf(topic, partitionIndex).node)),
  );
  if (isUnchanged) return undefined;
  return failure(
    'INVALID_REPLICA_ASSIGNMENT',
    'the cluster places partitions itself: a reassignment can only change the replication factor',
  );
}
