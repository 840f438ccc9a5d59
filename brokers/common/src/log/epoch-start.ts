import type { Shard } from '@robustmq/core';

/**
 * The offset at which the records of this epoch and later ones begin. A shard takes a new epoch before it recovers, so
 * the epoch identifies the end of a log that cannot be opened yet.
 */
export async function startOfEpoch(shard: Shard, epoch: number): Promise<number> {
  if (epoch <= 0) return 0;
  return Math.max(0, (await shard.endOffsetForEpoch(epoch - 1)).end);
}
