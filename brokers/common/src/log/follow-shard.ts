import { type Clock, isStorageError, type Logger, type Shard, type ShardRead } from '@robustmq/core';
import { Backoff, sleep } from '@robustmq/core/internal/runtime';
import { isOwnerUnavailable } from '../retry-until.ts';
import { offsetAfterTrim } from './read-shard.ts';

export const LONG_POLL = { maxBytes: 262_144, maxWaitMs: 60_000, isolation: 'stable' } as const;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 200;

export interface Follower {
  /** Handles a read that began at `from`. If it throws, the read is repeated. */
  take?(read: ShardRead, from: number): Promise<void>;
  /** Replaces the long poll. */
  read?(from: number, isRetry: boolean): Promise<ShardRead>;
  /** Called before a jump: forward over trimmed records, or back because the log has lost its last ones. */
  jumping?(next: number): void;
  /** Called before each retry. Throw to end the loop. `isRoutine`: the shard is moving, new or deleted. */
  failed?(error: unknown, isRoutine: boolean): Promise<void> | void;
}

/** Follows a shard from `start` until `signal` aborts. Rejects only with what `failed` throws. */
export async function followShard(
  shard: Shard,
  start: number,
  { clock, logger, signal }: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
  follower: Follower,
): Promise<void> {
  let backoff: Backoff | undefined;
  let epoch: number | undefined;
  for (let at = start, isLogged = false; !signal.aborted;) {
    let read: ShardRead | undefined;
    try {
      read = await (follower.read?.(at, backoff !== undefined) ?? shard.read(at, { ...LONG_POLL, signal }));
      if (!signal.aborted) await follower.take?.(read, at);
      [at, epoch, backoff, isLogged] = [read.next, read.offsets.epoch, undefined, false];
    } catch (err) {
      const next = read ? undefined : await offsetAfter(err, shard, epoch).catch(() => undefined);
      if (signal.aborted) return;
      if (next !== undefined) {
        follower.jumping?.(next);
        at = next;
        continue;
      }
      const isRoutine = isOwnerUnavailable(err) || isStorageError(err, 'TOPIC_UNKNOWN', 'SHARD_UNKNOWN');
      await follower.failed?.(err, isRoutine || isStorageError(err, 'OFFSET_BEYOND_END'));
      if (!isRoutine && !isLogged)
        logger.warn(
          { topic: shard.topic.name, shard: shard.index, err },
          'cannot read the shard; delivery is paused until it is readable again',
        );
      isLogged ||= !isRoutine;
      backoff ??= new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
      await sleep({ clock, signal }, backoff.next());
    }
  }
}

/** Where to continue after a read outside the log. A shortened log may have new records after the last epoch read. */
async function offsetAfter(error: unknown, shard: Shard, epoch: number | undefined): Promise<number | undefined> {
  if (!isStorageError(error, 'OFFSET_BEYOND_END') || error.offsets === undefined) return offsetAfterTrim(error);
  const { start, end } = error.offsets;
  return epoch === undefined ? end : Math.max(start, Math.min(end, (await shard.endOffsetForEpoch(epoch)).end));
}
