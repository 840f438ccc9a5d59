import type { Topic } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { visibleName } from '../api/authorized-operations.ts';
import { byName, byPartition, isFailure, topicOrOffsetsFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { electLeadersSchema } from '../schema/elect-leaders.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';

const PREFERRED = 0;
const UNCLEAN = 1;

/**
 * The owner of a partition is always its preferred leader, and the cluster replaces one that fails. So an election is
 * either not needed or not possible.
 */
export const electLeaders: Api = defineApi(electLeadersSchema, async ({ electionType, topicPartitions }, context) => {
  const refused = validateRequest(electionType, context);
  if (refused !== undefined) context.services.metrics.error(refused.code);
  const requested = topicPartitions ?? (refused === undefined ? await leaderlessPartitions(context) : []);
  const replicaElectionResults = await byPartition(context, requested, {
    partitionsOf: ({ partitions }) => partitions,
    find: ({ topic: name }) => refused ?? unfiltered(topicOrOffsetsFor(context, 'describe', byName(name))),
    answer(partitionId: number, found) {
      const { code, message } = isFailure(found) ? found : electionResult(found, partitionId, electionType, context);
      return { partitionId, errorCode: code, errorMessage: message };
    },
    respond: ({ topic }, partitionResult) => ({ topic, partitionResult }),
  });
  return { errorCode: refused?.code ?? ERRORS.NONE, replicaElectionResults };
});

function validateRequest(electionType: number, { services, principal }: RequestContext): KafkaFailure | undefined {
  if (!services.authorizer.authorize(principal, 'alter', { type: 'cluster' }))
    return failure('CLUSTER_AUTHORIZATION_FAILED', `${principal.name} may not alter the cluster`);
  if (electionType === PREFERRED || electionType === UNCLEAN) return undefined;
  return failure('INVALID_REQUEST', `unknown election type ${electionType}`);
}

/**
 * Lists the partitions without a leader, for a request that covers all partitions. As in Kafka, those that need no
 * election are omitted.
 */
async function leaderlessPartitions(context: RequestContext) {
  const { storage } = context.services;
  const found = await context.pace.map(storage.topics(), (topic) => {
    const name = visibleName(context, topic);
    if (name === undefined) return [];
    const all = Array.from({ length: topic.shards }, (_, index) => index);
    const partitions = all.filter((index) => storage.ownerOf(topic, index).unavailable !== undefined);
    return partitions.length === 0 ? [] : [{ topic: name, partitions }];
  });
  return found.flat();
}

function electionResult(topic: Topic, index: number, electionType: number, { services }: RequestContext): KafkaFailure {
  if (index < 0 || index >= topic.shards || services.storage.topicById(topic.id) === undefined)
    return failure('UNKNOWN_TOPIC_OR_PARTITION', `${topic.name} has no partition ${index}`);
  const { node, unavailable } = services.storage.ownerOf(topic, index);
  if (unavailable === undefined) return failure('ELECTION_NOT_NEEDED', `node ${node} leads the partition`);
  const error = electionType === PREFERRED ? 'PREFERRED_LEADER_NOT_AVAILABLE' : 'ELIGIBLE_LEADERS_NOT_AVAILABLE';
  return failure(error, unavailable.message);
}
