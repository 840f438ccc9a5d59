/**
 * Releases and rejects records for consumer groups. The classic protocol has no way to report a record that a consumer
 * fails to process. Instead, the consumer commits that record's offset with `robust.release` or `robust.reject` as its
 * metadata.
 */
import type { DeadReason } from '@robustmq/broker-common/internal/queue';
import type { RequestContext } from '../api/api.ts';
import type { CommitCommand } from './commands.ts';

type Offset = CommitCommand['offsets'][number];

const REASONS: ReadonlyMap<string, DeadReason> = new Map([
  ['robust.release', 'released'],
  ['robust.reject', 'rejected'],
]);
/** The metadata of an offset that was moved past a dead letter. */
const DEAD_LETTERED_METADATA = 'robust.dead';

export function isReleasedOrRejected({ metadata }: Offset): boolean {
  return REASONS.has(metadata);
}

/**
 * Handles an accepted commit that releases or rejects a record. Returns the next offset to commit if the record was
 * dead-lettered.
 * @throws as `Queues.giveBack`
 */
export async function offsetsAfterDeadLetter(
  group: string,
  given: Offset,
  { services }: RequestContext,
): Promise<Offset[]> {
  const { topicId, partition, offset, metadata } = given;
  const shard = services.queues.shardAt({ topicId, shard: partition });
  const reason = REASONS.get(metadata);
  if (shard === undefined || reason === undefined || offset < 0 || offset >= (await shard.offsets()).lastStable)
    return [];
  const isDead = await services.queues.giveBack('group', group, shard, offset, reason);
  return isDead ? [{ ...given, offset: offset + 1, leaderEpoch: -1, metadata: DEAD_LETTERED_METADATA }] : [];
}
