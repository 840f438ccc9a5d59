import { RobustError, type Shard } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { byName, byPartition, isFailure, shardFor, topicFor } from '../api/partition.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import type { RequestOf } from '../schema/table.ts';
import { writeTxnMarkersSchema } from '../schema/write-txn-markers.ts';
import { failureOf, type KafkaFailure } from '../storage-errors.ts';
import { codeOf } from './change-transaction.ts';

type Request = RequestOf<typeof writeTxnMarkersSchema>;

/**
 * For `kafka-transactions.sh abort`, with which an operator aborts a transaction that no coordinator knows about, such
 * as one in a topic restored from an archive. The producer of any other transaction is fenced.
 */
export const writeTxnMarkers: Api = defineApi(writeTxnMarkersSchema, async (request, context) => {
  const { services, principal, pace } = context;
  const isAllowed = services.authorizer.authorize(principal, 'alter', {
    type: 'cluster',
    about: 'abort a transaction',
  });
  const markers = await pace.map(request.markers, async (marker) => ({
    producerId: marker.producerId,
    topics: await byPartition(context, marker.topics, {
      partitionsOf: ({ partitionIndexes }) => partitionIndexes,
      find: ({ name }) => topicFor(context, 'describe', byName(name)),
      async answer(partitionIndex: number, topic) {
        const shard = isFailure(topic) ? topic : shardFor(context, topic, partitionIndex);
        const refusal = isAllowed ? await abort(shard, marker, context) : 'CLUSTER_AUTHORIZATION_FAILED';
        return { partitionIndex, errorCode: refusal === undefined ? ERRORS.NONE : codeOf(refusal, context) };
      },
      respond: ({ name }, partitions) => ({ name, partitions }),
    }),
  }));
  return { markers };
});

async function abort(
  shard: Shard | KafkaFailure,
  { producerId, producerEpoch, transactionResult: isCommit }: Request['markers'][number],
  context: RequestContext,
): Promise<ErrorName | undefined> {
  if (isFailure(shard)) return shard.error;
  if (isCommit) return 'INVALID_REQUEST';
  try {
    await shard.own();
    const [producer] = shard.producers(producerId);
    if (producer?.openFrom === undefined) return undefined;
    if (producer.producerEpoch !== producerEpoch) return 'INVALID_PRODUCER_EPOCH';
    const state = await context.services.transactions.fence(producer, shard);
    if (state === 'committing') return 'CONCURRENT_TRANSACTIONS';
    if (state === 'unknown') await shard.endTransaction({ producerId, producerEpoch, outcome: 'abort' });
    const aborted = { partition: shard.index, producerId };
    reportChange(context, 'alter', { type: 'topic', name: shard.topic.name }, 'WriteTxnMarkers', aborted);
    return undefined;
  } catch (error) {
    if (error instanceof RobustError && error.code.includes('COORDINATOR')) return 'COORDINATOR_NOT_AVAILABLE';
    return failureOf(error, context.logger).error;
  }
}
