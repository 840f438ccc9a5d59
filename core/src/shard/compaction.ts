/** When a compacted topic is compacted, and in which order its segments are written again. The rewriting itself is in `../compaction`. */
import { compact } from '../compaction/compact.ts';
import { DecidedTransactions } from '../compaction/decided-transactions.ts';
import { mapKeys } from '../compaction/map-keys.ts';
import { deletionTime } from '../deletion-clock.ts';
import { Pace } from '../pace.ts';
import { isWeaker } from '../topics/validate.ts';
import { abortedIn } from '../transactions/aborted.ts';
import type { SegmentRow } from './chain.ts';
import { appendedFrom, runs } from './grouping.ts';
import { mostAge } from './homes.ts';
import type { ShardLog } from './log.ts';
import { heldFrom } from './retention.ts';
import { type RewriteOptions, readRows, rewrite } from './rewrite.ts';

/** Keys of one pass: 24 bytes of memory each, and half as much again while the map grows. */
const MAX_KEYS = 1_000_000;

export function isCompactionDue(log: ShardLog): boolean {
  if (!log.topic.settings.cleanup.startsWith('compact')) return false;
  const rows = compactable(log).filter(isSealed);
  const total = rows.reduce((sum, row) => sum + row.bytes, 0);
  const dirty = rows.reduce((sum, row) => sum + (row.compacted ? 0 : row.bytes), 0);
  if (dirty > 0 && dirty >= total * log.topic.settings.minDirtyRatio) return true;
  if (hasWaitedTooLong(log, rows)) return true;
  return log.topic.internal && total > log.topic.settings.segment.bytes && isMostlyGone(log, rows);
}

function hasWaitedTooLong({ topic: { settings }, environment }: ShardLog, rows: readonly SegmentRow[]): boolean {
  const oldest = rows.find((row) => !row.compacted && row.bytes > 0);
  if (oldest === undefined || settings.maxCompactionLagMs === undefined) return false;
  // a row knows its last append; the first may be as much older as a segment stays open
  return deletionTime(environment.clock) - appendedFrom(oldest) + mostAge(settings) >= settings.maxCompactionLagMs;
}

/**
 * Brokers read these topics whole, and delete a lot: a few bytes make a large record worthless, and a minute later are so themselves. So here records count:
 * true when half of them may be of no use any more. Of what was compacted that is deletions whose time is over; of the rest each may take an older one with it.
 */
function isMostlyGone(log: ShardLog, rows: readonly SegmentRow[]): boolean {
  const areOver = deletionTime(log.environment.clock) - log.compactedAt >= log.topic.settings.deleteRetentionMs;
  let all = 0;
  let gone = 0;
  for (const { base, end, compacted, records = end - base, deletions = records } of rows) {
    all += records;
    if (!compacted) gone += records + deletions;
    else if (areOver) gone += deletions;
  }
  return gone > 0 && gone >= all * log.topic.settings.minDirtyRatio;
}

/** One pass: maps the newest offsets of keys from where the last one ended, then writes again what lies below that, oldest first. */
export async function compactPass(log: ShardLog, options: Pick<RewriteOptions, 'to' | 'unreadable'>): Promise<void> {
  const { environment } = log;
  const rows = compactable(log);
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
  // the last segment's offsets may end in an offset gap, which no batch tells
  if (keys.size < MAX_KEYS) keys.to = end;
  const { settings } = log.topic;
  const { deleteRetentionMs } = settings;
  // messages that brokers keep with their state go when the brokers say so
  const expiry = log.topic.internal ? undefined : settings;
  const nowMs = deletionTime(environment.clock);
  log.compactedAt = nowMs;
  const covered = (row: SegmentRow) => isSealed(row) && row.base < keys.to;
  // where the topic's engine promises less, a segment is compacted where it lies
  const homeOf = (row: SegmentRow) => {
    const own = environment.engines.get(row.instance);
    return own !== undefined && isWeaker(options.to, own) ? own : options.to;
  };
  for (const group of runs(rows, covered, settings).flatMap((run) => splitWhere(run, homeOf))) {
    if (environment.signal.aborted) return;
    const first = group[0];
    const isSwapped = await rewrite(log, group, {
      ...options,
      to: first === undefined ? options.to : homeOf(first),
      transform: (chunks) => compact(chunks, { keys, nowMs, deleteRetentionMs, expiry, pace, transactions }).batches,
      hasMarker: (aborted) => transactions.hasMarker(aborted),
      compacted: (group.at(-1)?.end ?? 0) <= keys.to,
    });
    // tombstones and markers further on may go only if what they stand for has gone
    if (!isSwapped) return;
  }
}

/** A run in pieces, each of neighbours that go to the same place. */
function splitWhere<Place>(rows: readonly SegmentRow[], placeOf: (row: SegmentRow) => Place): SegmentRow[][] {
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
 * From the log's start up to the newest segment, which is left out: what follows that one is folded from its batches. With what is LOST, which
 * holds nothing and parts the groups: a tombstone may only go when all that lies before it has been written again, on either side.
 * None while a segment waits to be recovered; and nothing from the first record on that is too young, held, or of an open transaction.
 */
function compactable(log: ShardLog): readonly SegmentRow[] {
  const lagMs = log.topic.settings.minCompactionLagMs;
  const oldEnough = deletionTime(log.environment.clock) - lagMs;
  const held = heldFrom(log);
  const young = log.rows.findIndex(
    (row) => (lagMs > 0 && row.appendMaxTs > oldEnough) || row.end > held || !log.isDecided(row),
  );
  // recovery drops an open segment that is empty
  const isFollowed = log.open !== undefined && log.open.row.base !== log.committed;
  const canWait = log.open === undefined && log.topic.settings.maxCompactionLagMs === undefined;
  const isNewestNeeded = canWait || (!isFollowed && log.rows.at(-1)?.endState === undefined);
  const end = young >= 0 ? young : isNewestNeeded ? -1 : undefined;
  const rows = log.rows.slice(0, end);
  return rows.every((row) => isSealed(row) || row.state === 'LOST') ? rows : [];
}

function isSealed(row: SegmentRow): boolean {
  return row.state === 'SEALED';
}
