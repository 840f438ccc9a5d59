import { filteredName } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import { shareGroupHeartbeatSchema } from '../schema/share-group-heartbeat.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { withQueue } from './queue-for.ts';

const LEAVE_EPOCH = -1;
/** The heartbeat interval. It also bounds how long a new topic or partition goes unnoticed. */
const HEARTBEAT_MS = 3000;
const MAX_TOPICS = 1000;
const MAX_NAME_LENGTH = 256;

/** Each member gets every partition of its topics, as consumers of a queue do: there is nothing to rebalance. */
export const shareGroupHeartbeat: Api = defineApi(shareGroupHeartbeatSchema, async (request, context) => {
  const { groupId, memberId } = request;
  const topics = await withQueue(context, 'read', groupId, (queue) => handleHeartbeat(queue, request, context));
  if (isFailure(topics)) return { ...outcomeOf(topics, context), memberEpoch: 0, heartbeatIntervalMs: 0 };
  const response = { ...outcomeOf(undefined, context), memberId, heartbeatIntervalMs: HEARTBEAT_MS };
  if (request.memberEpoch === LEAVE_EPOCH) return { ...response, memberEpoch: LEAVE_EPOCH };
  return { ...response, memberEpoch: epochOf(topics), assignment: { topicPartitions: assignmentOf(topics) } };
});

async function handleHeartbeat(
  queue: string,
  { memberId: id, memberEpoch, subscribedTopicNames: named }: RequestOf<typeof shareGroupHeartbeatSchema>,
  context: RequestContext,
): Promise<readonly Topic[] | KafkaFailure> {
  const { queues } = context.services;
  if (id === '' || id.length > MAX_NAME_LENGTH)
    return failure('INVALID_REQUEST', `a member id must have 1 to ${MAX_NAME_LENGTH} characters`);
  if (memberEpoch === LEAVE_EPOCH) return queues.leave(queue, id).then(() => []);
  if (memberEpoch < 0 || (memberEpoch === 0 && named === null))
    return failure('INVALID_REQUEST', 'a member must join with epoch 0 and list its topics');
  if (named !== null && (named.length > MAX_TOPICS || named.some(({ length }) => length > MAX_NAME_LENGTH)))
    return failure(
      'INVALID_REQUEST',
      `a member can subscribe to at most ${MAX_TOPICS} topics, of up to ${MAX_NAME_LENGTH} characters each`,
    );
  // Reject filtered topics explicitly. Otherwise the member would wait forever, as for a topic that does not exist yet.
  const filtered = named?.find((name) => filteredName(name) !== undefined);
  if (filtered !== undefined)
    return failure('INVALID_REQUEST', `a share group reads whole topics: take the filter out of ${filtered}`);
  const member = { id, clientId: (context.clientId ?? '').slice(0, MAX_NAME_LENGTH), host: context.clientHost };
  const names = await queues.heartbeat(queue, member, named);
  if (names === 'unknown') return failure('UNKNOWN_MEMBER_ID', `${id} is not a member of the group`);
  if (names === 'full')
    return failure('GROUP_MAX_SIZE_REACHED', 'the limit of members or share groups has been reached');
  const topics: Topic[] = [];
  for (const name of new Set(names)) {
    const topic = topicFor(context, 'describe', byName(name));
    if (!isFailure(topic)) topics.push(topic);
    else if (topic.error === 'TOPIC_AUTHORIZATION_FAILED') return topic;
  }
  await queues.begin(queue, topics);
  return topics;
}

export function assignmentOf(topics: readonly Topic[]): { topicId: string; topicName: string; partitions: number[] }[] {
  return topics.map(({ id, name, shards }) => ({
    topicId: id,
    topicName: name,
    partitions: Array.from({ length: shards }, (_, index) => index),
  }));
}

/**
 * Computes the member epoch, which is not used for fencing. It changes with the partition count, for clients that watch
 * it to detect a new assignment.
 */
export function epochOf(topics: readonly Topic[]): number {
  return topics.reduce((sum, { shards }) => sum + shards, 1);
}
