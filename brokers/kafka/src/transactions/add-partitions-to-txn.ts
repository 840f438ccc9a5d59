import type { Topic } from '@robustmq/core';
import { type Api, defineApi } from '../api/api.ts';
import { byName, isFailure, topicOrOffsetsFor } from '../api/partition.ts';
import type { ErrorName } from '../error-codes.ts';
import { addPartitionsToTxnSchema } from '../schema/add-partitions-to-txn.ts';
import type { KafkaFailure } from '../storage-errors.ts';
import { changeTransaction, codeOf, transactionFor } from './change-transaction.ts';

/** Adds all of the partitions or none. */
export const addPartitionsToTxn: Api = defineApi(addPartitionsToTxnSchema, async (request, context) => {
  const { v3AndBelowProducerId: producerId, v3AndBelowProducerEpoch: producerEpoch } = request;
  const found = transactionFor(context, 'write', request.v3AndBelowTransactionalId);
  const topics = request.v3AndBelowTopics.map(({ name, partitions }) => ({
    name,
    partitions,
    topic: isFailure(found) ? found : topicOrOffsetsFor(context, 'write', byName(name)),
  }));
  const isRefused = topics.some(({ topic, partitions }) => partitions.some((index) => refusalOf(topic, index)));
  const participants = { partitions: byTopicId(topics), groups: [] };
  const result =
    isFailure(found) || isRefused
      ? 'OPERATION_NOT_ATTEMPTED'
      : await changeTransaction(context, found.id, {
          type: 'add',
          producer: { producerId, producerEpoch },
          participants,
        });
  return {
    resultsByTopicV3AndBelow: topics.map(({ name, topic, partitions }) => ({
      name,
      resultsByPartition: partitions.map((partitionIndex) => ({
        partitionIndex,
        partitionErrorCode: codeOf(refusalOf(topic, partitionIndex) ?? result, context),
      })),
    })),
  };
});

function refusalOf(topic: Topic | KafkaFailure, index: number): ErrorName | undefined {
  if (isFailure(topic)) return topic.error;
  if (topic.internal) return 'TOPIC_AUTHORIZATION_FAILED';
  return index < 0 || index >= topic.shards ? 'UNKNOWN_TOPIC_OR_PARTITION' : undefined;
}

/** Merges the requested partitions by topic id, because a request may name a topic more than once. */
function byTopicId(
  topics: readonly { readonly topic: Topic | KafkaFailure; readonly partitions: readonly number[] }[],
): Record<string, number[]> {
  const all: Record<string, number[]> = {};
  for (const { topic, partitions } of topics) {
    if (isFailure(topic)) continue;
    const own = all[topic.id] ?? [];
    for (const index of partitions) own.push(index);
    all[topic.id] = own;
  }
  return all;
}
