import type { Topic } from '@robustmq/core';
import { refuseIfProtected } from '@robustmq/core/internal/topics';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { byName, byPartition, isFailure, shardFor, topicFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { deleteRecordsSchema } from '../schema/delete-records.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';

const HIGH_WATERMARK = -1;

type Partition = RequestOf<typeof deleteRecordsSchema>['topics'][number]['partitions'][number];

/** Advances the log start offset of partitions. */
export const deleteRecords: Api = defineApi(deleteRecordsSchema, async ({ topics }, context) => {
  const answers = await byPartition(context, topics, {
    partitionsOf: ({ partitions }) => partitions,
    find: ({ name }) => topicToTrim(name, context),
    async answer({ partitionIndex, offset }: Partition, topic) {
      const lowWatermark = isFailure(topic) ? topic : await trim(topic, partitionIndex, offset, context);
      if (typeof lowWatermark === 'number') return { partitionIndex, lowWatermark, errorCode: ERRORS.NONE };
      context.services.metrics.error(lowWatermark.code);
      return { partitionIndex, lowWatermark: -1, errorCode: lowWatermark.code };
    },
    respond: ({ name }, partitions) => ({ name, partitions }),
  });
  return { topics: answers };
});

function topicToTrim(name: string, context: RequestContext): Topic | KafkaFailure {
  const topic = topicFor(context, 'delete', byName(name));
  if (isFailure(topic)) return topic;
  return topic.internal ? failure('INVALID_TOPIC_EXCEPTION', `${name} is an internal topic`) : topic;
}

/** @returns the low watermark */
async function trim(
  topic: Topic,
  index: number,
  offset: number,
  context: RequestContext,
): Promise<number | KafkaFailure> {
  const shard = shardFor(context, topic, index);
  if (isFailure(shard)) return shard;
  // trimming could remove the newest record of a key
  if (topic.settings.cleanup === 'compact') return failure('POLICY_VIOLATION', `${topic.name} is compacted`);
  if (offset < HIGH_WATERMARK) return failure('OFFSET_OUT_OF_RANGE', `${offset} is not a valid offset`);
  try {
    refuseIfProtected(topic, 'its records cannot be deleted');
    const lowWatermark = await shard.trim(offset === HIGH_WATERMARK ? (await shard.offsets()).committed : offset, true);
    reportChange(context, 'delete', { type: 'topic', name: topic.name }, 'DeleteRecords', {
      partition: index,
      lowWatermark,
    });
    return lowWatermark;
  } catch (error) {
    return failureOf(error, context.logger);
  }
}
