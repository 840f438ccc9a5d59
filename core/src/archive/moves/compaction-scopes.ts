/**
 * Decides which segments one compaction pass may cover. In an archived topic, a record must not leave the archive
 * before a restore would show the one that replaces it. The archived segments and the unarchived tail are therefore
 * compacted separately.
 */

import type { SegmentRow } from '../../chain/chain.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { isArchiveTier, maxCompactionStepMs } from '../../settings/tiers.ts';
import type { ChainView } from '../../shard/chain-view.ts';
import type { ShardEnvironment } from '../../shard/environment.ts';
import type { CompactionScope } from '../../shard/features.ts';
import { appendedFrom, bytesOf, isSealed } from '../../shard/upkeep/grouping.ts';
import { NO_ARCHIVE } from '../../topic.ts';
import { targetInstanceOf } from './tiering.ts';

/** Longer than a transaction may stay open. */
const SETTLE_MS = 1_800_000;
/** Rounds add a segment every few seconds, and each pass in the archive costs requests. */
const ARCHIVE_PASS_INTERVAL_MS = 3_600_000;

/** `hiddenAgeMs`: the age of the oldest transaction in a topic that a restore may hide. */
export type CompactionContext = Pick<ShardEnvironment, 'clock' | 'engines'> & { hiddenAgeMs(topicId: string): number };

export function compactionScopes(
  context: CompactionContext,
  log: ChainView,
  rows: readonly SegmentRow[],
): CompactionScope[] {
  const { settings } = log.topic;
  if (settings.archive.to === NO_ARCHIVE) {
    const mayBeHidden = context.engines.get(settings.engine)?.engine.shelf && hasLinksFrom(log, 0);
    return [{ rows: mayBeHidden ? restorable(context, log, rows) : rows }];
  }
  const archived = takeWhile(rows, (row) => !isSealed(row) || isArchiveTier(settings, row.instance));
  const tail = rows.slice(archived.length);
  const isTooSoon = (dirty: readonly SegmentRow[]): boolean => {
    if (dirty[0] === undefined || bytesOf(dirty) >= settings.segment.bytes) return false;
    const waitedMs = deletionTime(context.clock) - appendedFrom(dirty[0]) - settleMs(context, log);
    return waitedMs < Math.min(settings.segment.ms, ARCHIVE_PASS_INTERVAL_MS);
  };
  const archive: CompactionScope = { rows: restorable(context, log, archived), isInTier: true, isTooSoon };
  const wall = context.clock.wall();
  const isLeaving = tail.some((row) => isSealed(row) && targetInstanceOf(row, settings, wall) !== settings.engine);
  // a compacted tail is archived at once, ahead of the other topics of its transactions, which a restore then hides
  if (isLeaving || hasLinksFrom(log, tail[0]?.base ?? 0)) return [archive];
  return archived.some(isSealed) ? [archive, { rows: tail, isTail: true }] : [{ rows: tail }];
}

/** The oldest segments that a manifest lists, and whose transactions a restore would not hide. */
function restorable(
  context: CompactionContext,
  log: ChainView,
  archived: readonly SegmentRow[],
): readonly SegmentRow[] {
  const unlisted = log.deleting.filter((row) => row.movedTo !== undefined && !row.archived);
  const listedTo = unlisted.reduce((min, { base }) => Math.min(min, base), Number.POSITIVE_INFINITY);
  const settled = deletionTime(context.clock) - settleMs(context, log);
  return takeWhile(archived, (row) => row.end <= listedTo && row.appendMaxTs <= settled);
}

/** How long the other shards of a transaction get to seal and archive their records. */
function settleMs(context: CompactionContext, log: ChainView): number {
  const { settings } = log.topic;
  const { after, within = after } = settings.archive;
  if (!hasLinksFrom(log, 0)) return 0;
  const behindMs = Math.max(2 * within, context.hiddenAgeMs(log.topic.id));
  return Math.min(behindMs + SETTLE_MS, maxCompactionStepMs(settings));
}

function hasLinksFrom({ open, rows }: ChainView, offset: number): boolean {
  return open?.stats.linked === true || rows.some(({ linked, end }) => linked && end > offset);
}

function takeWhile(rows: readonly SegmentRow[], isWanted: (row: SegmentRow) => boolean): readonly SegmentRow[] {
  const end = rows.findIndex((row) => !isWanted(row));
  return end < 0 ? rows : rows.slice(0, end);
}
