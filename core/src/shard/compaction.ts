/**
 * Decides when a topic is compacted and in which order its segments are rewritten. The rewriting itself is in
 * `../compaction`.
 */

import { Pace } from '../async/pace.ts';
import { compact } from '../compaction/compact.ts';
import { DecidedTransactions } from '../compaction/decided-transactions.ts';
import { mapKeys } from '../compaction/map-keys.ts';
import { deletionTime } from '../deletion-clock.ts';
import { isWeaker } from '../topics/validate.ts';
import { abortedIn } from '../transactions/aborted.ts';
import type { SegmentRow } from './chain.ts';
import { adjacentRuns, appendedFrom } from './grouping.ts';
import type { ShardLog } from './log.ts';
import { heldFrom } from './retention.ts';
import { type RewriteOptions, readRows, rewrite } from './rewrite.ts';
import { maxSegmentAgeMs } from './tiering.ts';

/** Maximum keys per pass. Each takes 24 bytes of memory, and 50% more while the map grows. */
const MAX_KEYS = 1_000_000;
/** A source does not tell how far it has compacted, and a mirror that never compacted would grow without limit. */
const MIRROR_LAG_MS = 3_600_000;

export function isCompactionDue(log: ShardLog): boolean {
  if (!log.topic.settings.cleanup.startsWith('compact')) return false;
  const rows = compactableSegments(log).filter(isSealed);
  const total = rows.reduce((sum, row) => sum + row.bytes, 0);
  const dirty = rows.reduce((sum, row) => sum + (row.compacted ? 0 : row.bytes), 0);
  if (dirty > 0 && dirty >= total * log.topic.settings.minDirtyRatio) return true;
  if (hasWaitedTooLong(log, rows)) return true;
  return log.topic.internal && total > log.topic.settings.segment.bytes && isMostlyObsolete(log, rows);
}

function hasWaitedTooLong({ topic: { settings }, environment }: ShardLog, rows: readonly SegmentRow[]): boolean {
  const oldest = rows.find((row) => !row.compacted && row.bytes > 0);
  if (oldest === undefined || settings.maxCompactionLagMs === undefined) return false;
  // a row only records its last append; the first may be older by the maximum age of an open segment
  return (
    deletionTime(environment.clock) - appendedFrom(oldest) + maxSegmentAgeMs(settings) >= settings.maxCompactionLagMs
  );
}

/**
 * Whether the fraction of an internal topic's records that may be obsolete has reached `minDirtyRatio`. Brokers read
 * these topics in full and delete often: a tombstone of a few bytes makes a large record obsolete, and is obsolete
 * itself a minute later. So this counts records, not bytes. In compacted segments, expired tombstones are obsolete. In
 * the others, each record may supersede an older one.
 */
function isMostlyObsolete(log: ShardLog, rows: readonly SegmentRow[]): boolean {
  const areTombstonesExpired =
    deletionTime(log.environment.clock) - log.compactedAt >= log.topic.settings.deleteRetentionMs;
  let all = 0;
  let obsolete = 0;
  for (const { base, end, compacted, records = end - base, deletions = records } of rows) {
    all += records;
    if (!compacted) obsolete += records + deletions;
    else if (areTombstonesExpired) obsolete += deletions;
  }
  return obsolete > 0 && obsolete >= all * log.topic.settings.minDirtyRatio;
}

/**
 * One compaction pass. Maps each key to its newest offset, starting where the last pass ended, then rewrites the
 * segments below the end of the map, oldest first.
 */
export async function compactPass(log: ShardLog, options: Pick<RewriteOptions, 'to' | 'unreadable'>): Promise<void> {
  const { environment } = log;
  const rows = compactableSegments(log);
  const sealed = rows.filter(isSealed);
  const from = sealed.find((row) => !row.compacted)?.base ?? sealed.at(-1)?.end;
  if (from === undefined) return;
  const pace = new Pace(environment.clock);
  const end = sealed.at(-1)?.end ?? from;
  const transactions = new DecidedTransactions(
    abortedIn(log.rows, log.open?.stats.aborted ?? [], { from: 0, to: end }),
    end,
  );
  const keys = await mapKeys(readRows(log, sealed, { ...options, from }), {
    from,
    maxKeys: MAX_KEYS,
    pace,
    transactions,
  });
  // the last segment may end in an offset gap, which its batches do not show
  if (keys.size < MAX_KEYS) keys.to = end;
  const { settings } = log.topic;
  const { deleteRetentionMs } = settings;
  // messages in internal topics do not expire: the brokers delete them
  const expiry = log.topic.internal ? undefined : settings;
  const nowMs = deletionTime(environment.clock);
  log.compactedAt = nowMs;
  const covered = (row: SegmentRow) => isSealed(row) && row.base < keys.to;
  // if the topic's engine has weaker guarantees, compact the segment on its current engine
  const destinationOf = (row: SegmentRow) => {
    const own = environment.engines.get(row.instance);
    return own !== undefined && isWeaker(options.to, own) ? own : options.to;
  };
  for (const group of adjacentRuns(rows, covered, settings).flatMap((run) => splitByDestination(run, destinationOf))) {
    if (environment.signal.aborted) return;
    const first = group[0];
    const isSwapped = await rewrite(log, group, {
      ...options,
      to: first === undefined ? options.to : destinationOf(first),
      transform: (chunks) => compact(chunks, { keys, nowMs, deleteRetentionMs, expiry, pace, transactions }).batches,
      hasMarker: (aborted) => transactions.hasMarker(aborted),
      compacted: (group.at(-1)?.end ?? 0) <= keys.to,
    });
    // later tombstones and markers may be removed only after the records that they refer to
    if (!isSwapped) return;
  }
}

/** Splits a run into groups of adjacent segments with the same destination. */
function splitByDestination<Place>(rows: readonly SegmentRow[], placeOf: (row: SegmentRow) => Place): SegmentRow[][] {
  const pieces: SegmentRow[][] = [];
  let place: Place | undefined;
  for (const row of rows) {
    const piece = pieces.at(-1);
    if (piece === undefined || placeOf(row) !== place) pieces.push([row]);
    else piece.push(row);
    place = placeOf(row);
  }
  return pieces;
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
  const canWait = log.open === undefined && log.topic.settings.maxCompactionLagMs === undefined;
  const isNewestNeeded = canWait || (!hasNewerData && log.rows.at(-1)?.endState === undefined);
  const end = firstIneligible >= 0 ? firstIneligible : isNewestNeeded ? -1 : undefined;
  const rows = log.rows.slice(0, end);
  return rows.every((row) => isSealed(row) || row.state === 'LOST') ? rows : [];
}

function isSealed(row: SegmentRow): boolean {
  return row.state === 'SEALED';
}
