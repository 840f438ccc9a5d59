/**
 * A deletion, a trim or a lowered retention can be undone, which lowers the log start. A queue therefore remembers the
 * unfinished offsets that it has skipped, and takes them up when they are in the log again. Nothing is skipped in this
 * sense before format 2.
 */
import type { Shard, ShardOffsets } from '@robustmq/core';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';

/** Beyond this, the finished messages between the closest ranges count as skipped too. */
export const MAX_SKIPPED_RANGES = 2000;

/** Whether the record is below the log start, and an undo would bring it back. */
export function isKeptIn({ logStart, keptFrom = logStart }: ShardOffsets, offset: number): boolean {
  return offset >= keptFrom && offset < logStart;
}

/** The skipped offsets that are in the log again. None while the shard is down. */
export async function restoredIn(shard: Shard, skipped: readonly OffsetRange[] | undefined): Promise<OffsetRange[]> {
  const offsets = skipped && (await shard.offsets().catch(() => undefined));
  return offsets === undefined ? [] : new OffsetRanges(skipped).within(offsets.logStart);
}
