/** The share group offsets that `kafka-share-groups.sh` shows, resets and deletes. */

import { backlogsAt, type QueuePosition, unknownQueue } from '@robustmq/broker-common/internal/queue';
import type { Topic } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import {
  alterShareGroupOffsetsSchema,
  deleteShareGroupOffsetsSchema,
  describeShareGroupOffsetsSchema,
} from '../schema/share-group-offsets.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { withQueue } from './queue-for.ts';

type RequestedTopics = RequestOf<typeof describeShareGroupOffsetsSchema>['groups'][number]['topics'];

export const describeShareGroupOffsets: Api = defineApi(describeShareGroupOffsetsSchema, async (request, context) => {
  const groups = await context.pace.map(request.groups, async ({ groupId, topics: requested }) => {
    const topics = await withQueue(context, 'describe', groupId, (queue) => describe(queue, requested, context));
    if (isFailure(topics)) return { groupId, topics: [], ...outcomeOf(topics, context) };
    return { groupId, topics, ...outcomeOf(undefined, context) };
  });
  return { groups };
});

export const alterShareGroupOffsets: Api = defineApi(
  alterShareGroupOffsetsSchema,
  async ({ groupId, topics }, context) => {
    const responses = await withQueue(context, 'read', groupId, (queue) =>
      context.pace.map(topics, async ({ topicName, partitions: requested }) => {
        const topic = topicFor(context, 'read', byName(topicName));
        const partitions = await context.pace.map(requested, async ({ partitionIndex, startOffset }) => {
          const failed = isFailure(topic) ? topic : await reset(queue, topic, partitionIndex, startOffset, context);
          const details = { topicName, partitionIndex, startOffset };
          if (failed === undefined)
            reportChange(context, 'alter', { type: 'group', name: groupId }, 'AlterShareGroupOffsets', details);
          return { partitionIndex, ...outcomeOf(failed, context) };
        });
        return { topicName, topicId: idOf(topic), partitions };
      }),
    );
    if (isFailure(responses)) return { responses: [], ...outcomeOf(responses, context) };
    return { responses, ...outcomeOf(undefined, context) };
  },
);

export const deleteShareGroupOffsets: Api = defineApi(
  deleteShareGroupOffsetsSchema,
  async ({ groupId, topics }, context) => {
    const responses = await withQueue(context, 'delete', groupId, (queue) =>
      context.pace.map(topics, async ({ topicName }) => {
        const topic = topicFor(context, 'read', byName(topicName));
        if (!isFailure(topic)) {
          await context.services.queues.delete(queue, topic);
          reportChange(context, 'delete', { type: 'group', name: groupId }, 'DeleteShareGroupOffsets', { topicName });
        }
        return { topicName, topicId: idOf(topic), ...outcomeOf(isFailure(topic) ? topic : undefined, context) };
      }),
    );
    if (isFailure(responses)) return { responses: [], ...outcomeOf(responses, context) };
    return { responses, ...outcomeOf(undefined, context) };
  },
);

async function describe(queue: string, requested: RequestedTopics, context: RequestContext) {
  const { queues, storage } = context.services;
  const details = await queues.describe(queue);
  if (details === undefined) throw unknownQueue(queue);
  const known = new Map<string, Map<number, QueuePosition>>();
  for (const position of details.positions) {
    const name = storage.topicById(position.topicId)?.name ?? '';
    known.set(name, (known.get(name) ?? new Map()).set(position.shard, position));
  }
  const wanted = requested ?? [...known].map(([topicName, own]) => ({ topicName, partitions: [...own.keys()] }));
  const found = await context.pace.map(wanted, (one) => ({
    ...one,
    topic: topicFor(context, 'describe', byName(one.topicName)),
  }));
  const shown = found.flatMap(({ topic, topicName, partitions }) =>
    isFailure(topic) ? [] : partitions.flatMap((index) => known.get(topicName)?.get(index) ?? []),
  );
  const lags = await lagsOf(context.version > 0 ? shown : [], context);
  const topics = await context.pace.map(found, async ({ topic, topicName, partitions: indexes }) => {
    if (isFailure(topic) && requested === null) return [];
    const failed = isFailure(topic) && topic.error === 'TOPIC_AUTHORIZATION_FAILED' ? topic : undefined;
    const partitions = await context.pace.map(indexes, (partitionIndex) => {
      const position = isFailure(topic) ? undefined : known.get(topicName)?.get(partitionIndex);
      return {
        partitionIndex,
        startOffset: position?.floor ?? -1,
        leaderEpoch: -1,
        lag: position && lags.get(position),
        ...outcomeOf(failed, context),
      };
    });
    return [{ topicName, topicId: idOf(topic), partitions }];
  });
  return topics.flat();
}

/** Counts as `queue describe` does. */
async function lagsOf(
  positions: readonly QueuePosition[],
  { services: { clock, queues } }: RequestContext,
): Promise<Map<QueuePosition, number | undefined>> {
  const all = [...new Set(positions)].flatMap((position) => {
    const shard = queues.shardAt(position);
    return shard === undefined ? [] : { shard, position };
  });
  const backlogs = await backlogsAt(clock, all);
  return new Map(all.map(({ position }, at) => [position, backlogs[at]]));
}

async function reset(
  queue: string,
  topic: Topic,
  index: number,
  offset: number,
  { services: { queues } }: RequestContext,
): Promise<KafkaFailure | undefined> {
  const shard = index < 0 ? undefined : queues.shardAt({ topicId: topic.id, shard: index });
  if (shard === undefined) return failure('UNKNOWN_TOPIC_OR_PARTITION', `${topic.name} has no partition ${index}`);
  const { committed } = await shard.offsets();
  if (offset < 0 || offset > committed) return failure('OFFSET_OUT_OF_RANGE', `the partition ends at ${committed}`);
  await queues.reset(queue, shard, offset);
  return undefined;
}

function idOf(topic: Topic | KafkaFailure): string {
  return isFailure(topic) ? ZERO_UUID : topic.id;
}
