/** A message keeps the queue TTL that applied when it was enqueued. A queue's history lists its earlier TTLs. */

/** Oldest first. Messages after the last period have the queue's current TTL. */
export type TtlHistory = readonly TtlPeriod[];

export interface TtlPeriod {
  /** Null if the queue had no TTL. */
  readonly ttlMs: number | null;
  /** The end offset of each shard when the period ended. Where it is unknown, a message's timestamp decides. */
  readonly ends: readonly (number | null)[];
  /** Wall time in ms. */
  readonly endedAt: number;
}

const MAX_PERIODS = 32;
/** A much later message is outside a period whatever its offset, since a restored or recreated topic reuses offsets. */
const MAX_CLOCK_SKEW_MS = 60_000;

export function periodOf(history: TtlHistory, shard: number, offset: number, timestamp: number): TtlPeriod | undefined {
  for (const period of history) {
    const end = period.ends[shard] ?? null;
    const msAfterEnd = timestamp - period.endedAt;
    if (end === null ? msAfterEnd <= 0 : offset < end && msAfterEnd <= MAX_CLOCK_SKEW_MS) return period;
  }
  return undefined;
}

/** @returns `history` itself if no message was enqueued during the period */
export function withPeriod(history: TtlHistory, period: TtlPeriod): TtlHistory {
  const last = history.at(-1);
  if (period.ends.every((end, shard) => end === (last?.ends[shard] ?? 0))) return history;
  const [first, second, ...rest] = history;
  if (history.length < MAX_PERIODS || first === undefined || second === undefined) return [...history, period];
  // the longer TTL wins, so that no message expires early
  const ttlMs = first.ttlMs === null || second.ttlMs === null ? null : Math.max(first.ttlMs, second.ttlMs);
  return [{ ...second, ttlMs }, ...rest, period];
}
