/** Counts a queue's unfinished messages in each of its shards, for its description. */
import type { Clock, Shard } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { Pace } from '@robustmq/core/internal/runtime';
import { countVisible } from '../log/hidden-offsets.ts';
import type { QueuePosition } from './commands.ts';

/** The backlogs of this many shards are read. In the others, each offset counts as a message. */
const MAX_SCANS = 16;

export interface PositionInShard {
  readonly shard: Shard;
  readonly position: Pick<QueuePosition, 'next' | 'taken' | 'available' | 'dying'>;
}

/** @returns a count for each position, or undefined if its shard is unavailable */
export async function backlogsAt(clock: Clock, all: readonly PositionInShard[]): Promise<(number | undefined)[]> {
  const ends = await new Pace(clock).map(all, ({ shard }) => shard.offsets().catch(() => undefined));
  let scans = 0;
  // all at once, so that a store that is down costs one timeout, and not one for each shard
  return await Promise.all(
    all.map(async ({ shard, position: { next, taken, available, dying } }, at) => {
      const offsets = ends[at];
      if (offsets === undefined) return undefined;
      const lag = lagFrom(next, offsets);
      const unread = lag > 0 && scans++ < MAX_SCANS ? await countVisible(clock, shard, next, offsets) : lag;
      return unread + taken + available + dying;
    }),
  );
}
