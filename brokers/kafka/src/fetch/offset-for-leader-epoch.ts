import type { Shard } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { byPartition, isFailure, shardFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { offsetForLeaderEpochSchema } from '../schema/offset-for-leader-epoch.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { confirmedOffsets, type OffsetsOf } from './confirmed-offsets.ts';
import { checkLeaderEpoch, endOfEpoch } from './leader-epoch.ts';
import { openUnlessLate } from './open-unless-late.ts';

type Partition = RequestOf<typeof offsetForLeaderEpochSchema>['topics'][number]['partitions'][number];

/** The response for an epoch that the log never had. */
const UNDEFINED_EPOCH = { leaderEpoch: -1, endOffset: -1 };

/** Returns the end offset of an epoch, which consumers use to detect log truncation. */
export const offsetForLeaderEpoch: Api = defineApi(offsetForLeaderEpochSchema, async (request, context) => {
  await context.fetches.reading;
  const [open, confirmed] = [openUnlessLate(context), confirmedOffsets(context)];
  const offsetsOf: OffsetsOf = (shard) => open(shard).then(() => confirmed(shard));
  const topics = await byPartition(context, request.topics, {
    partitionsOf: ({ partitions }) => partitions,
    find: ({ topic }) => unfiltered(readableTopic(context, 'describe', { name: topic, topicId: ZERO_UUID })),
    answer: (requested: Partition, found) =>
      partitionResult(
        requested,
        isFailure(found) ? found : shardFor(context, found, requested.partition),
        offsetsOf,
        context,
      ),
    respond: ({ topic }, partitions) => ({ topic, partitions }),
  });
  return { topics };
});

async function partitionResult(
  requested: Partition,
  target: Shard | KafkaFailure,
  offsetsOf: OffsetsOf,
  context: RequestContext,
) {
  const { partition } = requested;
  const result = isFailure(target)
    ? target
    : await findEndOffset(target, requested, offsetsOf, context).catch((error: unknown) =>
        failureOf(error, context.logger),
      );
  if (!isFailure(result)) return { partition, errorCode: ERRORS.NONE, ...result };
  context.services.metrics.error(result.code);
  return { partition, errorCode: result.code };
}

async function findEndOffset(
  shard: Shard,
  requested: Partition,
  offsetsOf: OffsetsOf,
  { fetches }: RequestContext,
): Promise<KafkaFailure | { readonly leaderEpoch: number; readonly endOffset: number }> {
  const offsets = await offsetsOf(shard);
  const stale = checkLeaderEpoch(requested.currentLeaderEpoch, shard, offsets);
  if (stale !== undefined) return stale;
  if (requested.leaderEpoch < 0 || requested.leaderEpoch > offsets.epoch) return UNDEFINED_EPOCH;
  if (fetches.refusesOvertaken(shard, requested.leaderEpoch))
    return failure('FENCED_LEADER_EPOCH', `records were fetched after the end of epoch ${requested.leaderEpoch}`);
  const found = await endOfEpoch(requested.leaderEpoch, shard, offsets);
  // as in Kafka, an epoch removed by retention ends at the log start offset
  if (found.epoch < 0) return { leaderEpoch: requested.leaderEpoch, endOffset: offsets.logStart };
  return { leaderEpoch: found.epoch, endOffset: found.end };
}
