import { LogShard } from '../shard/shard.ts';
import type { Arrival, Shard } from '../shard.ts';
import { retentionDates } from './ages.ts';

/** The source's side: the times from which retention counts for the offsets in `[from, to)` of an open shard. */
export function arrivalsOf(shard: Shard, from: number, to: number): Arrival[] {
  if (!(shard instanceof LogShard)) return [];
  const { rows, open } = shard.log;
  const newest = open === undefined ? [] : [{ end: to, at: open.stats.appendMaxTs }];
  const sealedEnd = rows.at(-1)?.end ?? 0;
  if (from >= sealedEnd) return newest;
  const dateOf = retentionDates(shard.log);
  const sealed = rows.flatMap((row) => (row.end > from && row.base < to ? { end: row.end, at: dateOf(row) } : []));
  return to > sealedEnd ? [...sealed, ...newest] : sealed;
}
