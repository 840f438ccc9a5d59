import type { Received } from '@robustmq/broker-common/internal/queue';
import type { Shard } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { outcomeOf } from '../api/outcome.ts';
import { authorizeRead, isFailure, shardFor, topicFor } from '../api/partition.ts';
import { groupRefusal } from '../groups/call-group.ts';
import { shareFetchSchema } from '../schema/share-fetch.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, fetchFailure, type KafkaFailure } from '../storage-errors.ts';
import { withQueue } from './queue-for.ts';
import { acknowledge, NO_LEADER, partitionFailure } from './share-acknowledge.ts';
import { FINAL_EPOCH, keyOf, type PartitionRef, type ShareSession } from './share-session.ts';

type Request = RequestOf<typeof shareFetchSchema>;

/** The result for one partition. */
interface PartitionResult extends PartitionRef {
  failed?: KafkaFailure | undefined;
  notAcknowledged?: KafkaFailure | undefined;
  received?: Received;
}

/** Share consumers handle the same errors as this Fetch version. */
const EQUIVALENT_FETCH_VERSION = 17;

/** Stored batches are returned unchanged. `acquiredRecords` lists the records that the member has acquired. */
export const shareFetch: Api = defineApi(shareFetchSchema, async (request, context) => {
  const answer = await withQueue(context, 'read', request.groupId ?? '', (queue) => serve(queue, request, context));
  const none = { responses: [], acquisitionLockTimeoutMs: 0, nodeEndpoints: [] };
  return isFailure(answer)
    ? { ...none, ...outcomeOf(answer, context) }
    : { ...none, ...outcomeOf(undefined, context), ...answer };
});

async function serve(queue: string, request: Request, context: RequestContext) {
  const session = context.shareSessions.sessionFor(context, queue, request);
  if (isFailure(session)) return session;
  const results = new Map<string, PartitionResult>();
  const resultFor = ({ topicId, partitionIndex }: PartitionRef): PartitionResult => {
    const one = results.get(keyOf({ topicId, partitionIndex })) ?? { topicId, partitionIndex };
    results.set(keyOf(one), one);
    return one;
  };
  for (const { topicId, partitions } of request.topics)
    for (const { partitionIndex } of partitions)
      if (!session.add({ topicId, partitionIndex }))
        return failure('INVALID_REQUEST', 'the session has too many partitions');
  for (const { topicId, partitions } of request.forgottenTopicsData)
    for (const partitionIndex of partitions) session.partitions.delete(keyOf({ topicId, partitionIndex }));
  for (const { topicId, partitions } of await acknowledge(session, request.topics, context))
    for (const { partitionIndex, failed } of partitions)
      resultFor({ topicId, partitionIndex }).notAcknowledged = failed;
  if (request.shareSessionEpoch !== FINAL_EPOCH && !request.isRenewAck)
    await collect(session, request, resultFor, context);
  // also release records acquired while the connection was closing
  if (request.shareSessionEpoch === FINAL_EPOCH || context.signal.aborted) await session.releaseAll();
  const byTopic = new Map<string, ReturnType<typeof answerOf>[]>();
  for (const one of results.values()) {
    const partitions = byTopic.get(one.topicId) ?? [];
    byTopic.set(one.topicId, partitions);
    partitions.push(answerOf(one, context));
  }
  const responses = [...byTopic].map(([topicId, partitions]) => ({ topicId, partitions }));
  return { responses, acquisitionLockTimeoutMs: session.visibilityMs };
}

async function collect(
  session: ShareSession,
  request: Request,
  resultFor: (partition: PartitionRef) => PartitionResult,
  context: RequestContext,
): Promise<void> {
  const { services, signal } = context;
  const shards: Shard[] = [];
  await context.pace.map([...session.partitions.values()], (partition) => {
    const topic = topicFor(context, 'read', partition);
    const shard = isFailure(topic) ? topic : shardFor(context, topic, partition.partitionIndex);
    if (isFailure(shard)) resultFor(partition).failed = shard;
    else shards.push(shard);
  });
  if (shards.length === 0 || request.maxRecords <= 0) return;
  const resultOf = ({ topic, index }: Shard): PartitionResult =>
    resultFor({ topicId: topic.id, partitionIndex: index });
  try {
    const { received, failed, visibilityMs } = await services.queues.receive(session.queue, shards, {
      consumer: session.consumer,
      max: request.maxRecords,
      signal,
      maxBytes: Math.max(1, Math.min(request.maxBytes, services.settings.maxFetchBytes, services.output.allowance())),
      // respond immediately if a partition has moved
      maxWaitMs: shards.length < session.partitions.size ? 0 : request.maxWaitMs,
    });
    session.visibilityMs = visibilityMs;
    for (const { shard, error } of failed) resultOf(shard).failed = partitionFailure(error, context);
    for (const one of received) {
      // a permission may have been revoked during the wait
      const revoked = groupRefusal(context, 'read', request.groupId ?? '') ?? authorizeRead(context, one.shard.topic);
      if (revoked !== undefined) {
        resultOf(one.shard).failed = revoked;
        await services.queues.releaseAll(session.queue, one.shard, session.consumer);
        continue;
      }
      resultOf(one.shard).received = one;
      session.held.add(one.shard);
      context.countRecords(one.messages.length);
      for (const batch of one.batches) context.holdOutput(batch.length);
    }
  } catch (error) {
    const failed = partitionFailure(error, context);
    for (const shard of shards) resultOf(shard).failed = failed;
  }
}

function answerOf({ partitionIndex, failed, notAcknowledged, received }: PartitionResult, context: RequestContext) {
  const acknowledged = outcomeOf(notAcknowledged, context);
  const acquiredRecords: { firstOffset: number; lastOffset: number; deliveryCount: number }[] = [];
  for (const { record, deliveries } of received?.messages ?? []) {
    const last = acquiredRecords.at(-1);
    if (last?.lastOffset === record.offset - 1 && last.deliveryCount === deliveries) last.lastOffset++;
    else acquiredRecords.push({ firstOffset: record.offset, lastOffset: record.offset, deliveryCount: deliveries });
  }
  return {
    partitionIndex,
    ...outcomeOf(failed && fetchFailure(failed, EQUIVALENT_FETCH_VERSION), context),
    currentLeader: NO_LEADER,
    acknowledgeErrorCode: acknowledged.errorCode,
    acknowledgeErrorMessage: acknowledged.errorMessage,
    records: received?.batches ?? [],
    acquiredRecords,
  };
}
