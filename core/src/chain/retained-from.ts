import type { ShardOffsets } from '../shard.ts';

/**
 * The offset from which retention has deleted nothing. It is the log start, unless single expired records stay for a
 * durable reader. Use it wherever a missing record must not pass for one that never existed.
 */
export function retainedFrom({ logStart, expiredTo = 0 }: Pick<ShardOffsets, 'logStart' | 'expiredTo'>): number {
  return Math.max(logStart, expiredTo);
}

/** The offsets as they would be without those records. */
export function withoutExpired(offsets: ShardOffsets): ShardOffsets {
  return { ...offsets, logStart: retainedFrom(offsets) };
}
