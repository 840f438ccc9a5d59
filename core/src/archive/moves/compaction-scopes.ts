/**
 * Decides which segments one compaction pass may cover. In an archived topic, a record must not leave the archive
 * before a restore would show the one that replaces it. The archived segments and the unarchived tail are therefore
 * compacted separately.
 */
import { NO_ARCHIVE } from '../../adapter.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { isArchiveTier } from '../../settings/tiers.ts';
import type { ShardLog } from '../../shard/log.ts';
import { appendedFrom } from '../../shard/upkeep/grouping.ts';
import { heldFrom } from '../../shard/upkeep/retention.ts';
import { maxCompactionStepMs, targetInstanceOf } from './tiering.ts';

export interface CompactionScope {
  /** `log` and `archive` begin at the log start. `tail` begins after the archived segments. */
  readonly kind: 'log' | 'archive' | 'tail';
  readonly rows: readonly SegmentRow[];
  /** The sealed ones of `rows` that no such pass has covered. */
  readonly dirty: readonly SegmentRow[];
}

/** A source does not tell how far it has compacted, and a mirror that never compacted would grow without limit. */
const MIRROR_LAG_MS = 3_600_000;
/** Longer than a transaction may stay open. */
const SETTLE_MS = 1_800_000;
/** Rounds add a segment every few seconds, and each pass in the archive costs requests. */
const ARCHIVE_PASS_INTERVAL_MS = 3_600_000;

export function compactionScopes(log: ShardLog): CompactionScope[] {
  const { settings } = log.topic;
  const rows = compactableSegments(log);
  if (settings.archive.to === NO_ARCHIVE) {
    const mayBeHidden = log.environment.engines.get(settings.engine)?.engine.shelf && hasLinksFrom(log, 0);
    return [scopeOf('log', mayBeHidden ? restorable(log, rows) : rows)];
  }
  const archived = takeWhile(rows, (row) => !isSealed(row) || isArchiveTier(settings, row.instance));
  const tail = rows.slice(archived.length);
  const archive = scopeOf('archive', restorable(log, archived));
  const wall = log.environment.clock.wall();
  const isLeaving = tail.some((row) => isSealed(row) && targetInstanceOf(row, settings, wall) !== settings.engine);
  // a compacted tail is archived at once, ahead of the other topics of its transactions, which a restore then hides
  if (isLeaving || hasLinksFrom(log, tail[0]?.base ?? 0)) return [archive];
  return archived.some(isSealed) ? [archive, scopeOf('tail', tail, log.tailCompactedTo)] : [scopeOf('log', tail)];
}

/** Whether a pass should wait for more records, to save requests. */
export function isTooSoon(log: ShardLog, { kind, dirty }: CompactionScope): boolean {
  const { segment } = log.topic.settings;
  if (kind !== 'archive' || dirty[0] === undefined || bytesOf(dirty) >= segment.bytes) return false;
  const waitedMs = deletionTime(log.environment.clock) - appendedFrom(dirty[0]) - settleMs(log);
  return waitedMs < Math.min(segment.ms, ARCHIVE_PASS_INTERVAL_MS);
}

export function bytesOf(rows: readonly SegmentRow[]): number {
  return rows.reduce((sum, row) => sum + row.bytes, 0);
}

export function isSealed(row: SegmentRow): boolean {
  return row.state === 'SEALED';
}

/**
 * The segments that may be compacted: from the log start up to, but excluding, the newest segment, whose batches are
 * needed to rebuild the producer state. LOST rows are included. They hold no data and separate the groups, and a
 * tombstone may be removed only after everything before it has been rewritten, on both sides of a gap. The result is
 * empty while a segment awaits recovery. It ends before the first segment with a record that is too recent, held, or
 * part of an open transaction.
 */
function compactableSegments(log: ShardLog): readonly SegmentRow[] {
  const lagMs = Math.max(log.topic.settings.minCompactionLagMs, log.topic.mirror === undefined ? 0 : MIRROR_LAG_MS);
  const oldEnough = deletionTime(log.environment.clock) - lagMs;
  const held = heldFrom(log);
  const firstIneligible = log.rows.findIndex(
    (row) => (lagMs > 0 && row.appendMaxTs > oldEnough) || row.end > held || !log.isDecided(row),
  );
  // recovery drops an open segment that is empty
  const hasNewerData = log.open !== undefined && log.open.row.base !== log.committed;
  // in the archive, merges may have joined all of an idle shard's records in its newest segment
  const canWait =
    log.open === undefined && !log.rows.at(-1)?.archived && log.topic.settings.maxCompactionLagMs === undefined;
  const isNewestNeeded = canWait || (!hasNewerData && log.rows.at(-1)?.endState === undefined);
  const end = firstIneligible >= 0 ? firstIneligible : isNewestNeeded ? -1 : undefined;
  const rows = log.rows.slice(0, end);
  return rows.every((row) => isSealed(row) || row.state === 'LOST') ? rows : [];
}

function scopeOf(kind: CompactionScope['kind'], rows: readonly SegmentRow[], cleanTo = 0): CompactionScope {
  return { kind, rows, dirty: rows.filter((row) => isSealed(row) && !row.compacted && row.end > cleanTo) };
}

/** The oldest segments that a manifest lists, and whose transactions a restore would not hide. */
function restorable(log: ShardLog, archived: readonly SegmentRow[]): readonly SegmentRow[] {
  const unlisted = log.deleting.filter((row) => row.movedTo !== undefined && !row.archived);
  const listedTo = unlisted.reduce((min, { base }) => Math.min(min, base), Number.POSITIVE_INFINITY);
  const settled = deletionTime(log.environment.clock) - settleMs(log);
  return takeWhile(archived, (row) => row.end <= listedTo && row.appendMaxTs <= settled);
}

/** How long the other shards of a transaction get to seal and archive their records. */
function settleMs(log: ShardLog): number {
  const { settings } = log.topic;
  const { after, within = after } = settings.archive;
  if (!hasLinksFrom(log, 0)) return 0;
  const behindMs = Math.max(2 * within, log.environment.hiddenAgeMs(log.topic.id));
  return Math.min(behindMs + SETTLE_MS, maxCompactionStepMs(settings));
}

function hasLinksFrom({ open, rows }: ShardLog, offset: number): boolean {
  return open?.stats.linked === true || rows.some(({ linked, end }) => linked && end > offset);
}

function takeWhile(rows: readonly SegmentRow[], isWanted: (row: SegmentRow) => boolean): readonly SegmentRow[] {
  const end = rows.findIndex((row) => !isWanted(row));
  return end < 0 ? rows : rows.slice(0, end);
}
