import { type Shard, type ShardOffsets, StorageError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { RequestContext } from '../api/api.ts';

/**
 * How long to wait for ownership to be confirmed, which is longer than a Meta election takes. Each request waits for
 * this timeout at most once.
 */
const CONFIRM_TIMEOUT_MS = 5000;

export type OffsetsOf = (shard: Shard) => Promise<ShardOffsets>;

/**
 * Returns a function, for use within one request, that reads a shard's offsets and confirms ownership or rejects with
 * NOT_OWNER. The check is needed because an isolated former owner has a stale end offset: Streams and Connect would
 * consider their state fully restored, and consumers would assume that the log was truncated.
 */
export function confirmedOffsets({ services: { clock } }: RequestContext): OffsetsOf {
  let hasTimedOut = false;
  return async (shard) => {
    const offsets = await shard.offsets();
    const confirmed = shard.confirm();
    if (confirmed === undefined || (await settlesWithin(clock, hasTimedOut ? 0 : CONFIRM_TIMEOUT_MS, confirmed)))
      return offsets;
    hasTimedOut = true;
    throw new StorageError('NOT_OWNER', 'this node cannot find out whether it still owns the shard');
  };
}
