/**
 * The rules for leader epochs that Fetch, ListOffsets and OffsetForLeaderEpoch share. Metadata reports the epoch from
 * `StorageAdapter.ownerOf`.
 */
import type { Shard, ShardOffsets } from '@robustmq/core';
import { failure, type KafkaFailure } from '../storage-errors.ts';

/**
 * KIP-320: a client that knows an older or a newer leader must refresh its metadata first. -1 skips the check.
 *
 * Unlike in Kafka, the epoch also grows while the leader stays the same: when it recovers the shard, at its first
 * append, and after a failed write. None of these truncates the log, so every epoch since this node loaded the shard is
 * accepted. Otherwise a Fetch could be fenced by the recovery that it triggers.
 */
export function checkLeaderEpoch(requested: number, shard: Shard, { epoch }: ShardOffsets): KafkaFailure | undefined {
  if (requested > epoch) return failure('UNKNOWN_LEADER_EPOCH', `the leader epoch is ${epoch}, not yet ${requested}`);
  if (requested < 0 || requested >= Math.min(shard.loadedEpoch ?? epoch, epoch)) return undefined;
  return failure('FENCED_LEADER_EPOCH', `the leader epoch is ${epoch}, not ${requested} any more`);
}

/** As `Shard.endOffsetForEpoch`, but the current epoch ends at the high watermark even if it has no records yet. */
export async function endOfEpoch(
  requested: number,
  shard: Shard,
  { epoch, committed }: ShardOffsets,
): ReturnType<Shard['endOffsetForEpoch']> {
  return requested >= epoch ? { epoch, end: committed } : shard.endOffsetForEpoch(requested);
}
