import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { byName, isFailure } from '../api/partition.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { offsetDeleteSchema } from '../schema/offset-delete.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { callGroup, groupFor } from './call-group.ts';
import type { DeleteOffsetsAnswer, DeleteOffsetsCommand } from './commands.ts';
import { CONSUMER } from './consumer-protocol.ts';
import type { Groups } from './groups.ts';
import { keepWithoutOffsets, tombstoneOf } from './offsets.ts';
import type { StepContext } from './step-context.ts';
import { MAX_TOMBSTONES } from './step-context.ts';

export const offsetDelete: Api = defineApi(offsetDeleteSchema, async ({ groupId, topics }, context) => {
  const group =
    groupId === '' ? failure('INVALID_GROUP_ID', 'the group id is empty') : groupFor(context, 'delete', groupId);
  const known = topics.map(({ name }) => readableTopic(context, 'read', byName(name)));
  const errorOf = (t: number, partition: number): ErrorName | undefined => {
    const topic = known[t];
    if (topic === undefined || isFailure(topic)) return topic?.error;
    return partition >= 0 && partition < topic.shards ? undefined : 'UNKNOWN_TOPIC_OR_PARTITION';
  };
  const positions = topics.flatMap(({ name, partitions }, t) => {
    const topic = known[t];
    if (topic === undefined || isFailure(topic)) return [];
    return partitions
      .filter(({ partitionIndex }) => errorOf(t, partitionIndex) === undefined)
      .map(({ partitionIndex }) => ({ topicId: topic.id, topic: name, partition: partitionIndex }));
  });
  const answer = isFailure(group) ? group : await deleteAll(group.id, positions, context);
  if (answer.error !== 'NONE') {
    context.services.metrics.error(ERRORS[answer.error]);
    return { errorCode: ERRORS[answer.error], topics: [] };
  }
  const subscribed = 'subscribed' in answer ? answer.subscribed : new Set<string>();
  const deleted = positions
    .filter(({ topic }) => !subscribed.has(topic))
    .map(({ topic, partition }) => `${topic}/${partition}`);
  if (deleted.length > 0) reportChange(context, 'delete', { type: 'group', name: groupId }, 'OffsetDelete', deleted);
  const results = topics.map(({ name, partitions }, t) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => {
      const error = errorOf(t, partitionIndex) ?? (subscribed.has(name) ? 'GROUP_SUBSCRIBED_TO_TOPIC' : 'NONE');
      return { partitionIndex, errorCode: ERRORS[error] };
    }),
  }));
  return { errorCode: ERRORS.NONE, topics: results };
});

/**
 * Deletes in steps, because a request may exceed one step's limit. The first step runs even with nothing to delete, to
 * check the group's state.
 */
async function deleteAll(
  group: string,
  positions: DeleteOffsetsCommand['positions'],
  context: RequestContext,
): Promise<DeleteOffsetsAnswer | KafkaFailure> {
  const subscribed = new Set<string>();
  for (let at = 0; at === 0 || at < positions.length; at += MAX_TOMBSTONES) {
    const answer = await callGroup<DeleteOffsetsAnswer>(context, group, (to) => ({
      type: 'deleteOffsets',
      group,
      positions: positions.slice(at, at + MAX_TOMBSTONES),
      to,
    }));
    if (isFailure(answer) || answer.error !== 'NONE') return answer;
    for (const topic of answer.subscribed) subscribed.add(topic);
  }
  return { error: 'NONE', subscribed };
}

export function deleteOffsets(
  groups: Groups,
  { group: id, positions, to }: DeleteOffsetsCommand,
  step: StepContext,
): void {
  const group = groups.get(id);
  const isActiveNonConsumerGroup = group !== undefined && group.phase !== 'Empty' && group.protocolType !== CONSUMER;
  if (group === undefined || isActiveNonConsumerGroup) {
    step.answer(to, {
      error: isActiveNonConsumerGroup ? 'NON_EMPTY_GROUP' : 'GROUP_ID_NOT_FOUND',
      subscribed: new Set<string>(),
    });
    return;
  }
  // if the metadata cannot be parsed, assume that the group subscribes to every topic
  const read = group.isEmpty ? new Set<string>() : group.subscriptions();
  const subscribed = new Set(positions.map(({ topic }) => topic).filter((topic) => read?.has(topic) ?? true));
  keepWithoutOffsets(group, step);
  for (const { topicId, topic, partition } of positions) {
    if (subscribed.has(topic)) continue;
    groups.pending.supersede(id, { topicId, partition }, step);
    if (group.offsets.get(topicId)?.has(partition)) step.records.push(tombstoneOf(group, { topicId, partition }));
  }
  step.answer(to, { error: 'NONE', subscribed });
}
