import { type Api, defineApi, MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import { createPartitionsSchema } from '../schema/create-partitions.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { NominalReplicas } from './nominal-replicas.ts';
import { factorOfAssignments } from './replication.ts';

type TopicRequest = RequestOf<typeof createPartitionsSchema>['topics'][number];

export const createPartitions: Api = defineApi(createPartitionsSchema, async ({ topics, validateOnly }, context) => {
  const byName = new Map(topics.map((wanted) => [wanted.name, wanted]));
  const duplicates = new Set(topics.filter((wanted) => byName.get(wanted.name) !== wanted).map(({ name }) => name));
  const results = await context.pace.map(
    [...byName],
    async ([name, wanted]) => {
      const refused = duplicates.has(name)
        ? failure('INVALID_REQUEST', `the request names ${name} more than once`)
        : await addPartitions(wanted, validateOnly, context);
      return { name, ...outcomeOf(refused, context) };
    },
    MAX_CONCURRENT_CHANGES,
  );
  return { results };
});

async function addPartitions(
  { name, count, assignments }: TopicRequest,
  validateOnly: boolean,
  context: RequestContext,
): Promise<KafkaFailure | undefined> {
  const { services, logger } = context;
  const topic = topicFor(context, 'alter', byName(name));
  if (isFailure(topic)) return topic;
  if (topic.internal) return failure('INVALID_TOPIC_EXCEPTION', `${name} is an internal topic`);
  if (count <= topic.shards)
    return failure(
      'INVALID_PARTITIONS',
      `${name} has ${topic.shards} partitions; the new count ${count} must be higher`,
    );
  const added = count - topic.shards;
  if (assignments !== null && assignments.length !== added)
    return failure(
      'INVALID_REPLICA_ASSIGNMENT',
      `the request adds ${added} partitions but has ${assignments.length} assignments`,
    );
  const { factor, ids } = new NominalReplicas(topic, services);
  const assigned = assignments === null ? factor : factorOfAssignments(assignments, ids);
  if (typeof assigned === 'object') return assigned;
  if (assigned !== factor)
    return failure('INVALID_REPLICA_ASSIGNMENT', `partitions of ${name} have ${factor} replicas, not ${assigned}`);
  try {
    await services.storage.alterTopic(topic.name, { shards: count }, { validateOnly });
    if (!validateOnly) reportChange(context, 'alter', { type: 'topic', name }, 'CreatePartitions', { count });
    return undefined;
  } catch (error) {
    const failed = failureOf(error, logger);
    return failed.error === 'INVALID_TOPIC_EXCEPTION' ? failure('INVALID_PARTITIONS', failed.message) : failed;
  }
}
