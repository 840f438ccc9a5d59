/**
 * Decides when a topic is compacted and in which order its segments are rewritten. The rewriting itself is in
 * `compact.ts`.
 */

import { abortedIn } from '../../batch/transactions/aborted.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import { isInTier } from '../../chain/replacement.ts';
import { isWeaker } from '../../engine/instance.ts';
import { Pace } from '../../runtime/async/pace.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { hasTiers, maxSegmentAgeMs } from '../../settings/tiers.ts';
import { instanceOf } from '../environment.ts';
import type { CompactionScope } from '../features.ts';
import type { ShardLog } from '../log.ts';
import { isPinned } from '../pins.ts';
import { adjacentRuns, appendedFrom, bytesOf, isSealed } from '../upkeep/grouping.ts';
import { pinsOn } from '../upkeep/pinned.ts';
import { type RewriteOptions, readRows, rewrite } from '../upkeep/rewrite.ts';
import { compact } from './compact.ts';
import { DecidedTransactions } from './decided-transactions.ts';
import { mapKeys } from './map-keys.ts';

/** Maximum keys per pass. Each takes 24 bytes of memory, and 50% more while the map grows. */
const MAX_KEYS = 1_000_000;
/** Maximum rows changed per commit. */
const MAX_RELEASED = 100;

interface Pass extends CompactionScope {
  /** The sealed ones of `rows` that no such pass has covered. */
  readonly dirty: readonly SegmentRow[];
}

/** The segments that are due for a pass, if any. */
export function dueCompaction(log: ShardLog): Pass | undefined {
  if (!log.topic.settings.cleanup.startsWith('compact')) return undefined;
  const passes = log.environment.tiers.compactionScopes(log, compactableSegments(log)).map((scope): Pass => {
    const cleanTo = scope.isTail ? log.tailCompactedTo : 0;
    return { ...scope, dirty: scope.rows.filter((row) => isSealed(row) && !row.compacted && row.end > cleanTo) };
  });
  return passes.find((pass) => isDue(log, pass));
}

/**
 * The segments that may be compacted: from the log start up to, but excluding, the newest segment, whose batches are
 * needed to rebuild the producer state. LOST rows are included. They hold no data and separate the groups, and a
 * tombstone may be removed only after everything before it has been rewritten, on both sides of a gap. The result is
 * empty while a segment awaits recovery. It ends before the first segment with a record that is too recent or pinned.
 */
function compactableSegments(log: ShardLog): readonly SegmentRow[] {
  const lagMs = Math.max(log.topic.settings.minCompactionLagMs, log.origin.minCompactionLagMs ?? 0);
  const oldEnough = deletionTime(log.environment.clock) - lagMs;
  const pins = pinsOn(log, 'compact');
  const firstIneligible = log.rows.findIndex(
    (row) => (lagMs > 0 && row.appendMaxTs > oldEnough) || isPinned(pins, row),
  );
  // recovery drops an open segment that is empty
  const hasNewerData = log.open !== undefined && log.open.row.base !== log.committed;
  // in a tier, merges may have joined all of an idle shard's records in its newest segment
  const canWait =
    log.open === undefined && !isInTier(log.rows.at(-1)) && log.topic.settings.maxCompactionLagMs === undefined;
  const isNewestNeeded = canWait || (!hasNewerData && log.rows.at(-1)?.endState === undefined);
  const end = firstIneligible >= 0 ? firstIneligible : isNewestNeeded ? -1 : undefined;
  const rows = log.rows.slice(0, end);
  return rows.every((row) => isSealed(row) || row.state === 'LOST') ? rows : [];
}

function isDue(log: ShardLog, scope: Pass): boolean {
  if (hasWaitedTooLong(log, scope.dirty)) return true;
  if (scope.isTooSoon?.(scope.dirty)) return false;
  const rows = scope.rows.filter(isSealed);
  const total = bytesOf(rows);
  const dirty = bytesOf(scope.dirty);
  if (dirty > 0 && dirty >= total * log.topic.settings.minDirtyRatio) return true;
  if (scope.isTail) return false;
  return log.topic.internal && total > log.topic.settings.segment.bytes && isMostlyObsolete(log, rows);
}

function hasWaitedTooLong({ topic: { settings }, environment }: ShardLog, dirty: readonly SegmentRow[]): boolean {
  const oldest = dirty.find((row) => row.bytes > 0);
  if (oldest === undefined || settings.maxCompactionLagMs === undefined) return false;
  // a row only records its last append; the first may be older by the maximum age of an open segment
  return (
    deletionTime(environment.clock) - appendedFrom(oldest) + maxSegmentAgeMs(settings) >= settings.maxCompactionLagMs
  );
}

/**
 * Whether the fraction of an internal topic's records that may be obsolete has reached `minDirtyRatio`. Brokers read
 * these topics in full and delete often: a tombstone of a few bytes makes a large record obsolete, and is obsolete
 * itself on expiry. So this counts records, not bytes. In compacted segments, expired tombstones are obsolete. In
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
export async function compactPass(
  log: ShardLog,
  { rows, dirty, isTail, isInTier: staysInTier }: Pass,
  options: Pick<RewriteOptions, 'to' | 'unreadable'>,
): Promise<void> {
  const { environment } = log;
  const sealed = rows.filter(isSealed);
  const from = dirty[0]?.base ?? sealed.at(-1)?.end;
  if (from === undefined) return;
  const pace = new Pace(environment.clock);
  const end = sealed.at(-1)?.end ?? from;
  const transactions = new DecidedTransactions(
    abortedIn(log.rows, log.open?.stats.aborted ?? [], { from: 0, to: end }),
    end,
  );
  const shared = isTail ? { pace, keepsTombstones: true } : { pace, transactions };
  const keys = await mapKeys(readRows(log, sealed, { ...options, from }), { ...shared, from, maxKeys: MAX_KEYS });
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
  const runs = adjacentRuns(rows, covered, settings);
  const groups = staysInTier ? runs : runs.flatMap((run) => splitByDestination(run, destinationOf));
  const appendMinTs = sealed.reduce((min, row) => Math.min(min, appendedFrom(row)), nowMs);
  const placeOf = (last: SegmentRow): RewriteOptions => {
    // an object that it shared would have to be rewritten after the next pass
    if (staysInTier) return { to: instanceOf(environment, last.instance), isolated: true, keepUntil: () => undefined };
    // a record is due for a tier when the oldest one that it may have replaced is
    return {
      to: destinationOf(last),
      ...(hasTiers(settings) && { appendMinTs: Math.floor(appendMinTs) }),
    };
  };
  if (!isTail) await releaseLocalCopies(log, keys.to);
  for (const group of groups) {
    const last = group.at(-1);
    if (environment.signal.aborted || last === undefined) return;
    const isSwapped = await rewrite(log, group, {
      ...options,
      ...placeOf(last),
      transform: (chunks) => compact(chunks, { ...shared, keys, nowMs, deleteRetentionMs, expiry }).batches,
      hasMarker: (aborted) => transactions.hasMarker(aborted),
      compacted: !isTail && last.end <= keys.to,
    });
    // later tombstones and markers may be removed only after the records that they refer to
    if (!isSwapped) return;
  }
  if (isTail) log.tailCompactedTo = keys.to;
}

/** Readers prefer the copies that `keepLocal` keeps, which would still have the records that compaction removes. */
async function releaseLocalCopies(log: ShardLog, below: number): Promise<void> {
  const { clock, tuning } = log.environment;
  const deleteAfter = Math.floor(deletionTime(clock) + tuning.deleteGraceMs);
  const copies = () => log.deleting.filter(({ kept, base }) => kept && base < below).slice(0, MAX_RELEASED);
  while (copies().length > 0) {
    await log.own();
    await log.change(() => ({ puts: copies().map(({ kept: _, ...row }) => ({ ...row, deleteAfter })) }));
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
