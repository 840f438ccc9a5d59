import type { Shard } from '@robustmq/core';
import { type Api, defineApi } from '../api/api.ts';
import { byName, byPartition, isFailure, shardFor, topicOrOffsetsFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { describeProducersSchema } from '../schema/describe-producers.ts';
import { failureOf } from '../storage-errors.ts';
import { codeOf } from './change-transaction.ts';

export const describeProducers: Api = defineApi(describeProducersSchema, async (request, context) => {
  const topics = await byPartition(context, request.topics, {
    partitionsOf: ({ partitionIndexes }) => partitionIndexes,
    find: ({ name }) => unfiltered(topicOrOffsetsFor(context, 'read', byName(name))),
    async answer(partitionIndex: number, topic) {
      const shard = isFailure(topic) ? topic : shardFor(context, topic, partitionIndex);
      const found = isFailure(shard)
        ? shard
        : await producersOf(shard).catch((error: unknown) => failureOf(error, context.logger));
      return isFailure(found)
        ? {
            partitionIndex,
            errorCode: codeOf(found.error, context),
            errorMessage: found.message,
            activeProducers: [],
          }
        : { partitionIndex, errorCode: ERRORS.NONE, errorMessage: null, activeProducers: found };
    },
    respond: ({ name }, partitions) => ({ name, partitions }),
  });
  return { topics };
});

async function producersOf(shard: Shard) {
  if ((await shard.offsets()).committed > 0) await shard.own();
  return shard.producers().map(({ producerId, producerEpoch, lastSequence, lastSeen, openFrom }) => ({
    producerId,
    producerEpoch,
    lastSequence,
    lastTimestamp: Math.floor(lastSeen),
    coordinatorEpoch: 0,
    currentTxnStartOffset: openFrom ?? -1,
  }));
}
