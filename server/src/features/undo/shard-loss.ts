/** Finds the offsets of one shard that a deletion, a purge or new settings remove. */

import type { SegmentInfo, Shard, ShardOffsets, TopicSettings } from '@robustmq/core';
import type { DeletingChange } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { AdminContext } from '../../admin/context.ts';

/** Records that expire within this time count as deleted at once. */
const SOON_MS = 60_000;

/** The offsets from `offsets.logStart` up to `end` go, and those below `laterFrom` at once. */
export interface Loss {
  readonly offsets: ShardOffsets;
  readonly laterFrom: number;
  readonly end: number;
  readonly bytes: number;
  /** A durable reader that is owed some of them, if they go only for lack of waiting for it. */
  readonly reader?: string;
}

interface Stored {
  readonly offsets: ShardOffsets;
  /** Oldest first, including the open one. */
  readonly segments: readonly SegmentInfo[];
}

export async function lossOfNewest(shard: Shard, records: number): Promise<Loss> {
  const stored = await storedIn(shard);
  const { committed } = stored.offsets;
  return { ...between(stored, committed - records, committed), laterFrom: committed };
}

/**
 * Every record reaches an age limit in time. A size limit counts only if the shard is over it already.
 * @param unanswered has the shard while its durable readers are asked, and keeps it if they fail
 */
export async function lossByChange(
  context: AdminContext,
  shard: Shard,
  changes: readonly DeletingChange[],
  { retention, cleanup, messageTtlMs: ttlMs = -1 }: TopicSettings,
  unanswered: Set<Shard>,
): Promise<Loss> {
  const [stored, now] = [await storedIn(shard), context.clock.wall()];
  const { logStart, committed } = stored.offsets;
  const takes = new Set(changes.map((change) => change.takes));
  const ends = [takes.has('compacted') ? committed : logStart];
  if (takes.has('old') || takes.has('excess')) ends.push(endOfRetention(stored, retention, now));
  if (takes.has('expired'))
    ends.push((await shard.offsetForTimestamp(Math.max(0, Math.floor(now + SOON_MS - ttlMs))))?.offset ?? committed);
  const laterFrom = Math.max(...ends);
  const takesRest =
    takes.has('old') ||
    (takes.has('excess') && bytesOf(stored.segments) > retention.bytes) ||
    (takes.has('expired') && (cleanup === 'compact' || retention.ms < 0 || ttlMs < retention.ms));
  const owed =
    takes.has('owed') &&
    !takesRest &&
    logStart < committed &&
    (await firstClaim(context, shard, committed, unanswered));
  if (!owed) return { ...between(stored, logStart, takesRest ? committed : laterFrom), laterFrom };
  // what has waited for the reader may be older than the new retention too
  const overdue = Math.max(laterFrom, endOfRetention(stored, retention, now));
  const from = overdue > logStart ? logStart : owed.from;
  return { ...between(stored, from, committed), laterFrom: overdue, reader: owed.reader };
}

async function firstClaim({ storage }: AdminContext, shard: Shard, before: number, unanswered: Set<Shard>) {
  const question = { topic: shard.topic, shard: shard.index, before, purpose: 'built-in', isUrgent: true } as const;
  unanswered.add(shard);
  const claims = await servicesOf(storage()).readers.claims(question);
  unanswered.delete(shard);
  return claims.filter(({ from }) => from < before).sort((a, b) => a.from - b.from)[0];
}

async function storedIn(shard: Shard): Promise<Stored> {
  const offsets = await shard.offsets();
  const segments = (await shard.segments()).filter(
    ({ state, end = Infinity }) => (state === 'SEALED' || state === 'OPEN') && end > offsets.logStart,
  );
  return { offsets, segments: segments.sort((a, b) => a.base - b.base) };
}

/** Takes the records to be of their segment's average size. */
function between({ offsets, segments }: Stored, from: number, end: number): Omit<Loss, 'laterFrom'> {
  const logStart = Math.max(offsets.logStart, from);
  const shareOf = ({ base, end: to = offsets.committed, bytes }: SegmentInfo): number =>
    (bytes * Math.max(0, Math.min(to, end) - Math.max(base, logStart))) / Math.max(1, to - base);
  return { offsets: { ...offsets, logStart }, end, bytes: segments.reduce((sum, one) => sum + shareOf(one), 0) };
}

function endOfRetention({ offsets, segments }: Stored, retention: TopicSettings['retention'], now: number): number {
  let [end, left] = [offsets.logStart, bytesOf(segments)];
  for (const segment of segments) {
    left -= segment.bytes;
    const isExpired = retention.ms >= 0 && (segment.appendedAt ?? now) + retention.ms < now + SOON_MS;
    const isExcess = retention.bytes >= 0 && left >= retention.bytes && segment.state === 'SEALED';
    if (!isExpired && !isExcess) break;
    end = segment.end ?? offsets.committed;
  }
  return end;
}

function bytesOf(segments: readonly SegmentInfo[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0);
}
