/** Compares the epochs that a consumer sent for a partition with those of its log. */
import type { Shard, ShardOffsets } from '@robustmq/core';
import { failure } from '../storage-errors.ts';
import { checkLeaderEpoch, endOfEpoch } from './leader-epoch.ts';
import type { PartitionFetch } from './partition-fetch.ts';

/** @returns false if {@link checkDivergence} is needed too */
export function checkKnownEpochs(one: PartitionFetch, shard: Shard, offsets: ShardOffsets): boolean {
  const { currentLeaderEpoch, lastFetchedEpoch, fetchOffset } = one.asked;
  one.offsets = offsets;
  one.failed = checkLeaderEpoch(currentLeaderEpoch, shard, offsets);
  const isCurrent = lastFetchedEpoch === offsets.epoch && fetchOffset <= offsets.committed;
  return lastFetchedEpoch < 0 || isCurrent || one.failed !== undefined;
}

export async function checkEpochs(one: PartitionFetch, shard: Shard, offsets: ShardOffsets): Promise<void> {
  if (!checkKnownEpochs(one, shard, offsets)) await checkDivergence(one, shard, offsets);
}

export async function checkDivergence(one: PartitionFetch, shard: Shard, offsets: ShardOffsets): Promise<void> {
  const { currentLeaderEpoch, lastFetchedEpoch, fetchOffset } = one.asked;
  // KIP-595: the client's log has diverged if its last epoch ended before its fetch offset
  const { epoch, end } = await endOfEpoch(lastFetchedEpoch, shard, offsets);
  // an epoch older than all known ones was removed by retention and proves nothing
  if (epoch < 0 || (epoch >= lastFetchedEpoch && end >= fetchOffset)) return;
  // Kafka fences an outdated leader epoch first. @platformatic/kafka relies on that: it sends the same epoch in both
  // fields and ignores a diverging epoch, so it would repeat its request forever.
  if (currentLeaderEpoch >= 0 && currentLeaderEpoch < offsets.epoch)
    one.failed = failure('FENCED_LEADER_EPOCH', `the leader epoch has grown to ${offsets.epoch}`);
  else one.diverging = { epoch, endOffset: end };
}
