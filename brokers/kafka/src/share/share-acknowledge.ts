import { type QueueOutcome, type Settlement, WINDOW_SIZE } from '@robustmq/broker-common/internal/queue';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { outcomeOf } from '../api/outcome.ts';
import { authorizeRead, byPartition, isFailure, topicFor } from '../api/partition.ts';
import { shareAcknowledgeSchema } from '../schema/share-acknowledge.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { queueFailure, withQueue } from './queue-for.ts';
import { FINAL_EPOCH, type ShareSession } from './share-session.ts';

type Topics = RequestOf<typeof shareAcknowledgeSchema>['topics'];
type Batches = Topics[number]['partitions'][number]['acknowledgementBatches'];

/** Indexed by acknowledge type. Type 0 marks a gap without a record, so it is treated as accepted. */
const OUTCOMES: readonly QueueOutcome[] = ['accept', 'accept', 'release', 'reject', 'renew'];

/** No leader hint is sent, so clients use Metadata. */
export const NO_LEADER = { leaderId: -1, leaderEpoch: -1 } as const;

export const shareAcknowledge: Api = defineApi(shareAcknowledgeSchema, async (request, context) => {
  const answer = await withQueue(context, 'read', request.groupId ?? '', async (queue) => {
    if (request.shareSessionEpoch === 0)
      return failure('INVALID_SHARE_SESSION_EPOCH', 'only ShareFetch can open a share session');
    const session = context.shareSessions.sessionFor(context, queue, request);
    if (isFailure(session)) return session;
    const acknowledged = await acknowledge(session, request.topics, context);
    if (request.shareSessionEpoch === FINAL_EPOCH) await session.releaseAll();
    const responses = acknowledged.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partitionIndex, failed }) => ({
        partitionIndex,
        ...outcomeOf(failed, context),
        currentLeader: NO_LEADER,
      })),
    }));
    return { responses, acquisitionLockTimeoutMs: session.visibilityMs };
  });
  const none = { responses: [], acquisitionLockTimeoutMs: 0, nodeEndpoints: [] };
  return isFailure(answer)
    ? { ...none, ...outcomeOf(answer, context) }
    : { ...none, ...outcomeOf(undefined, context), ...answer };
});

export interface Acknowledged {
  readonly topicId: string;
  readonly partitions: readonly { readonly partitionIndex: number; readonly failed: KafkaFailure | undefined }[];
}

/**
 * Applies a member's acknowledgements. This works even if this node no longer leads the partitions, because the queue
 * tracks who holds each message.
 */
export async function acknowledge(
  { queue, consumer }: ShareSession,
  topics: Topics,
  context: RequestContext,
): Promise<readonly Acknowledged[]> {
  const { queues, storage } = context.services;
  const settle = async (topicId: string, index: number, batches: Batches): Promise<KafkaFailure | undefined> => {
    const shard = index < 0 ? undefined : queues.shardToSettle({ topicId, shard: index });
    if (shard === undefined) return failure('UNKNOWN_TOPIC_OR_PARTITION', `there is no partition ${index}`);
    const settlements = settlementsOf(batches, context.version);
    if (isFailure(settlements)) return settlements;
    try {
      const [notHeld] = await queues.settle(queue, shard, consumer, settlements);
      if (notHeld === undefined) return undefined;
      return failure('INVALID_RECORD_STATE', `the member does not hold offset ${notHeld}: its lock may have expired`);
    } catch (error) {
      return partitionFailure(error, context);
    }
  };
  return await byPartition(context, topics, {
    partitionsOf: ({ partitions }) =>
      partitions.filter(({ acknowledgementBatches }) => acknowledgementBatches.length > 0),
    find: ({ topicId }) => {
      const kept = storage.keptTopic(topicId);
      return kept === undefined ? topicFor(context, 'read', { topicId }) : (authorizeRead(context, kept) ?? kept);
    },
    answer: async ({ partitionIndex, acknowledgementBatches }, topic) => ({
      partitionIndex,
      failed: isFailure(topic) ? topic : await settle(topic.id, partitionIndex, acknowledgementBatches),
    }),
    respond: ({ topicId }, partitions) => ({ topicId, partitions }),
  });
}

/**
 * Share consumers do not expect coordinator errors for a partition, so these become NOT_LEADER_OR_FOLLOWER, which they
 * retry.
 */
export function partitionFailure(error: unknown, context: RequestContext): KafkaFailure {
  const failed = queueFailure(error, context);
  return failed.error.includes('COORDINATOR') ? failure('NOT_LEADER_OR_FOLLOWER', failed.message) : failed;
}

function settlementsOf(batches: Batches, version: number): readonly Settlement[] | KafkaFailure {
  const settlements: Settlement[] = [];
  let end = 0;
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    const count = lastOffset - firstOffset + 1;
    if (firstOffset < end || count < 1 || (types.length !== 1 && types.length !== count))
      return failure(
        'INVALID_REQUEST',
        'acknowledgement batches must be in ascending order, with one type for all offsets or one per offset',
      );
    if (settlements.length + count > WINDOW_SIZE)
      return failure('INVALID_RECORD_STATE', `a member cannot hold more than ${WINDOW_SIZE} records of a partition`);
    for (let at = 0; at < count; at++) {
      const type = types[types.length === 1 ? 0 : at] ?? -1;
      const outcome = OUTCOMES[type];
      if (outcome === undefined || (outcome === 'renew' && version < 2))
        return failure('INVALID_REQUEST', `unsupported acknowledgement type ${type}`);
      settlements.push({ offset: firstOffset + at, outcome });
    }
    end = lastOffset + 1;
  }
  return settlements;
}
