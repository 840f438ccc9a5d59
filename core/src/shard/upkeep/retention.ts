/** Retention and trimming: moves a shard's log start and deletes the segments below it. */

import type { HeadRow, SegmentRow } from '../../chain/chain.ts';
import { keptFrom } from '../../chain/removals.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { StorageError } from '../../runtime/errors.ts';
import { isHeldByQueue } from '../../settings/hold.ts';
import type { LogView } from '../log-view.ts';
import { isPinned, type Pin } from '../pins.ts';
import { deleteSegment, sweepDeleting } from './deletion.ts';
import { keepInLog } from './keep.ts';
import { isSpareCopy } from './moved-segments.ts';
import { leaveOffsetGap } from './offset-gap.ts';
import { unowedEnd } from './owed.ts';
import { expiredRows, noteHolds, pinOfRemovals, pinsOn } from './pinned.ts';
import { isBehind, keepTrimmed } from './removals.ts';

/** Maximum rows changed per commit. */
const MAX_ROWS = 100;
/** After this many trims with no longer pause, a shard is trimmed by an application, and not by mistake. */
export const ROUTINE: Readonly<Record<'count' | 'pauseMs', number>> = { count: 3, pauseMs: 6 * 3_600_000 };

/** Advances the log start to `before`, never backwards. Whole segments below it are deleted after the grace period. */
export async function trimTo(log: LogView, before: number, isRequested = false): Promise<number> {
  if (!Number.isSafeInteger(before) || before < 0)
    throw new StorageError('INVALID_ARGUMENT', `${before} is not a valid offset`, { where: log.where });
  if (before > log.committed)
    throw new StorageError('OFFSET_BEYOND_END', `cannot trim to ${before}, the log ends at ${log.committed}`, {
      where: log.where,
      offsets: { start: log.logStart, end: log.committed },
    });
  if (before <= log.logStart) return log.logStart;
  await log.own();
  // a copy is trimmed as its source expires
  if (!log.origin.isCopy) await keepInLog(log, visible(log, before));
  const [last, earlier] = [Math.floor(log.environment.clock.wall()), log.store.head.trims];
  const count = earlier && last - earlier.last < ROUTINE.pauseMs ? earlier.count + 1 : 1;
  const trims = { last, count, unusual: earlier && count > ROUTINE.count ? earlier.unusual : last };
  const kept = await keepTrimmed(log, isRequested);
  const head = () => ({
    ...(!log.topic.internal && !log.origin.isCopy && !isHeldByQueue(log.topic) && { trims }),
    ...kept(),
  });
  const gone = log.rows.filter((row) => row.end <= before);
  for (let at = 0; at < gone.length || at === 0; at += MAX_ROWS) {
    const piece = gone.slice(at, at + MAX_ROWS);
    const start = at + MAX_ROWS >= gone.length ? before : (piece.at(-1)?.end ?? before);
    await dropRows(log, piece, Math.max(log.logStart, start), log.environment.tuning.deleteGraceMs, undefined, head);
  }
  return log.logStart;
}

export async function applyRetention(log: LogView): Promise<void> {
  const { environment } = log;
  const retention = log.origin.retention(log.topic);
  const wall = deletionTime(environment.clock);
  const { open } = log;
  // seal an open segment whose newest record has expired, so that it can be deleted
  if (open !== undefined && open.stats.batches > 0 && retention.ms >= 0 && open.stats.appendMaxTs + retention.ms < wall)
    await log.rollNow();
  noteHolds(log, wall);
  const end = await unowedEnd(log, wall);
  // the chain and the settings may have changed meanwhile
  const from = keptFrom(log.store.head);
  const expired = expiredRows(log, wall)
    .filter((row) => row.end <= end && (row.end <= from || row.end > log.logStart))
    .slice(0, MAX_ROWS);
  const last = expired.at(-1);
  if (last === undefined) return;
  if (last.end > log.logStart || expired.length > 1 || !isPinned(pinsOn(log, 'unlink'), last)) {
    const { turn, removals } = log.store.head;
    await log.own();
    await keepInLog(log, visible(log, last.end), wall);
    // an undo may have brought back the records below these, and a lowered retention must be recorded first
    const isSame = () => log.store.head.turn === turn && (!log.origin.isCopy || log.store.head.removals === removals);
    const head = () => (isSame() && !isBehind(log.store.head, log.topic) ? {} : undefined);
    await dropRows(log, expired, Math.max(log.logStart, last.end), environment.tuning.deleteGraceMs, undefined, head);
  }
  // its row has the producer state, from which erasure.ts makes a segment once the store has space
  const isSpent =
    log.rows[0] === last && last.endState !== undefined && last.bytes > 0 && last.end <= keptFrom(log.store.head);
  if (isSpent && environment.shortage.isStoreFull(last.instance))
    await deleteSegment(environment, { ...last, loss: 'expired' });
}

/**
 * Immediately drops the oldest sealed segment on an instance that is running out of space. If older segments are on
 * another engine, only this one is dropped, leaving an offset gap. Holds do not apply, because one stalled reader
 * would stop every topic of the instance.
 * @returns whether there was one
 */
export async function dropOldest(log: LogView, instance: string): Promise<boolean> {
  if (await dropLocalCopy(log, instance)) return true;
  const index = log.rows.findIndex((row) => row.instance === instance && row.state === 'SEALED');
  const row = log.rows[index];
  if (row === undefined) return false;
  await log.own();
  if (index === 0) {
    // freeing space has priority: the producer state survives in this process, which is all that such an engine
    // promises
    await dropRows(log, [row], Math.max(log.logStart, row.end), 0, []);
    await sweepDeleting(log, { instance });
    return true;
  }
  if (await leaveOffsetGap(log, row)) await deleteSegment(log.environment, { ...row, loss: 'evicted' });
  return true;
}

/** Drops the local copy of a segment in a tier early, which loses no data. @returns whether there was one */
export async function dropLocalCopy(log: LogView, instance: string): Promise<boolean> {
  const copies = log.deleting.filter((row) => isSpareCopy(row) && row.instance === instance);
  const copy = copies.find((row) => row.movedTo === undefined) ?? copies[0];
  if (copy === undefined) return false;
  await sweepDeleting(log, { instance, unwanted: copy });
  return true;
}

/** The rows that have records between the log start and `end`. */
function visible({ rows, logStart }: LogView, end: number): SegmentRow[] {
  return rows.filter((row) => row.base < end && row.end > logStart);
}

/**
 * Advances the log start and removes the rows below it from the chain, except those with a pin.
 * @param headOf further changes of the head, or undefined if nothing may be dropped any more
 */
async function dropRows(
  log: LogView,
  candidates: readonly SegmentRow[],
  logStart: number,
  graceMs: number,
  ownPins?: readonly Pin[],
  headOf = (): Partial<HeadRow> | undefined => ({}),
): Promise<void> {
  const deleteAfter = Math.floor(deletionTime(log.environment.clock) + graceMs);
  await log.change(() => {
    const head = headOf();
    if (head === undefined) return undefined;
    const pins = ownPins ?? [...pinsOn(log, 'unlink'), ...pinOfRemovals({ ...log.store.head, ...head })];
    // a merge may have replaced a candidate meanwhile; its replacement is dropped next time
    const rows = candidates.filter((row) => !isPinned(pins, row) && log.rows.includes(row));
    const start = Math.max(log.logStart, logStart);
    if (rows.length === 0 && start === log.logStart) return undefined;
    // a lost segment has no data to delete
    const lost = rows.filter((row) => row.state === 'LOST');
    const deleting = rows
      .filter((row) => row.state !== 'LOST')
      .map((row) => ({ ...row, state: 'DELETING' as const, deleteAfter }));
    return { head: { ...head, ...headFrom(log, start, pins) }, puts: deleting, deletes: lost.map((row) => row.seq) };
  });
}

/** Records when the log start first moves into or past a segment that stays, for erasure.ts. */
function headFrom(log: LogView, logStart: number, pins: readonly Pin[]): Partial<HeadRow> {
  const base = (log.rows.find((row) => row.end > logStart || isPinned(pins, row)) ?? log.open?.row)?.base ?? logStart;
  if (logStart === log.logStart || base >= logStart) return { logStart };
  return { logStart, trimmedAt: log.store.head.trimmedAt ?? Math.floor(deletionTime(log.environment.clock)) };
}
