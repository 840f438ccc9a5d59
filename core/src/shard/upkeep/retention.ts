/** Retention and trimming: moves a shard's log start and deletes the segments below it. */
import type { TopicSettings } from '../../adapter.ts';
import { type HeadRow, headKey, type SegmentRow } from '../../chain/chain.ts';
import { allowedExcess, retentionDates } from '../../mirror/ages.ts';
import { Pace } from '../../runtime/async/pace.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { TopicHold } from '../../settings/hold.ts';
import { appliedRetention } from '../../topics/mirrored/settings.ts';
import type { LogView } from '../log-view.ts';
import { ShardState } from '../state/shard-state.ts';
import { delegateDeletion } from './drops.ts';
import { isSpareCopy } from './moved-segments.ts';
import { leaveOffsetGap } from './offset-gap.ts';

/** Maximum rows changed per commit. */
const MAX_ROWS = 100;
/** Maximum rows deleted per commit. Each may add a row that delegates the segment's deletion. */
const MAX_DELETED = 50;
const DELETES_AT_ONCE = 8;
/** The grace period while space is short. A read that takes longer looks up the chain again. */
const SHORT_GRACE_MS = 1000;

/** Advances the log start to `before`, never backwards. Whole segments below it are deleted after the grace period. */
export async function trimTo(log: LogView, before: number): Promise<number> {
  if (!Number.isSafeInteger(before) || before < 0)
    throw new StorageError('INVALID_ARGUMENT', `${before} is not a valid offset`, { where: log.where });
  if (before > log.committed)
    throw new StorageError('OFFSET_BEYOND_END', `cannot trim to ${before}, the log ends at ${log.committed}`, {
      where: log.where,
      offsets: { start: log.logStart, end: log.committed },
    });
  if (before <= log.logStart) return log.logStart;
  await log.own();
  const gone = log.rows.filter((row) => row.end <= before);
  for (let at = 0; at < gone.length || at === 0; at += MAX_ROWS) {
    const piece = gone.slice(at, at + MAX_ROWS);
    const start = at + MAX_ROWS >= gone.length ? before : (piece.at(-1)?.end ?? before);
    await dropRows(log, piece, Math.max(log.logStart, start), log.environment.tuning.deleteGraceMs);
  }
  return log.logStart;
}

/** Rows at the front of the chain that its topic's retention no longer covers. */
export function expiredRows(log: LogView, wall: number): SegmentRow[] {
  const { settings, mirror } = log.topic;
  if (settings.cleanup === 'compact' || mirror?.hasOwnRetention === false) return rowsBelowLogStart(log, log.logStart);
  const held = heldFrom(log);
  return rowsPastRetention(log, appliedRetention(log.topic), wall).filter((row) => row.end <= held);
}

/** No setting of the topic may remove a record at or above this offset. Infinity if the topic has no hold. */
export function heldFrom(log: LogView, ignored?: TopicHold): number {
  const { holds, clock } = log.environment;
  const startOf = (hold: TopicHold): number =>
    hold.retention === undefined
      ? holds.from(hold, log.topic, log.index)
      : (rowsPastRetention(log, hold.retention, deletionTime(clock)).at(-1)?.end ?? 0);
  const counted = holds.on(log.topic).filter(({ id }) => id !== ignored?.id);
  return Math.max(Math.min(...counted.map(startOf)), log.logStart);
}

export function rowsPastRetention(log: LogView, retention: TopicSettings['retention'], wall: number): SegmentRow[] {
  const open = log.open?.stats.bytes ?? 0;
  let bytes = log.rows.reduce((sum, row) => sum + row.bytes, open);
  const dateOf = retentionDates(log);
  const excess = allowedExcess(log, retention.bytes, open);
  const expired: SegmentRow[] = [];
  for (const row of log.rows) {
    const isExpired = retention.ms >= 0 && dateOf(row) + retention.ms < wall;
    // the remaining data must still be at least `retention.bytes`
    const isOverSize = retention.bytes >= 0 && bytes - row.bytes >= retention.bytes + excess;
    if ((!isExpired && !isOverSize && row.end > log.logStart) || !log.isDecided(row)) break;
    expired.push(row);
    bytes -= row.bytes;
  }
  return expired;
}

export async function applyRetention(log: LogView): Promise<void> {
  const { environment } = log;
  const retention = appliedRetention(log.topic);
  const wall = deletionTime(environment.clock);
  const { open } = log;
  // seal an open segment whose newest record has expired, so that it can be deleted
  if (open !== undefined && open.stats.batches > 0 && retention.ms >= 0 && open.stats.appendMaxTs + retention.ms < wall)
    await log.rollNow();
  const expired = expiredRows(log, wall).slice(0, MAX_ROWS);
  const last = expired.at(-1);
  if (last === undefined) return;
  if (last.end > log.logStart || expired.length > 1 || last !== neededForProducerState(log)) {
    await log.own();
    await dropRows(log, expired, Math.max(log.logStart, last.end), environment.tuning.deleteGraceMs);
  }
  // its row has the producer state, from which erasure.ts makes a segment once the store has space
  if (log.rows[0] === last && last.endState !== undefined && last.bytes > 0 && isExpiredInFullStore(log, last))
    await environment.engines.get(last.instance)?.engine.delete(last.id);
}

/**
 * The newest segment, if it is the only source of the producer state. Without it, a batch that is retried after a
 * restart would be stored twice. The log start may move past it, and then its records are erased (erasure.ts). It is
 * deleted once the next segment has data or the producers have expired.
 */
export function neededForProducerState(log: LogView): SegmentRow | undefined {
  const newest = log.rows.at(-1);
  if (newest?.state !== 'SEALED' || (log.open?.stats.batches ?? 0) > 0) return undefined;
  if (newest.endState === undefined) return newest;
  const { producers } = ShardState.decode(Buffer.from(newest.endState, 'base64'), newest.id);
  producers.expire(deletionTime(log.environment.clock));
  return producers.size === 0 ? undefined : newest;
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
    await dropRows(log, [row], Math.max(log.logStart, row.end), 0, () => undefined);
    await sweepDeleting(log, { instance });
    return true;
  }
  if (!(await leaveOffsetGap(log, row))) return true;
  await log.environment.engines.get(instance)?.engine.delete(row.id);
  return true;
}

/** Drops the local copy of an archived segment early, which loses no data. @returns whether there was one */
export async function dropLocalCopy(log: LogView, instance: string): Promise<boolean> {
  const copies = log.deleting.filter((row) => isSpareCopy(row) && row.instance === instance);
  const copy = copies.find((row) => row.movedTo === undefined) ?? copies[0];
  if (copy === undefined) return false;
  await sweepDeleting(log, { instance, unwanted: copy });
  return true;
}

/**
 * Deletes `unwanted` and the segments that have been DELETING for long enough, first in the engine, then in Meta.
 * With `instance`, it waits for no other store.
 */
export async function sweepDeleting(
  log: LogView,
  { instance, unwanted }: { readonly instance?: string; readonly unwanted?: SegmentRow } = {},
): Promise<void> {
  const { environment } = log;
  const wall = deletionTime(environment.clock);
  // a local copy is not needed once the archived segment has expired
  const isDue = (row: SegmentRow) =>
    row === unwanted ||
    (row.movedTo === undefined && (deletionDueAt(log, row) <= wall || (row.kept === true && row.end <= log.logStart)));
  const delegated = new Map<SegmentRow, NonNullable<ReturnType<typeof delegateDeletion>>>();
  for (const row of log.deleting) {
    const put = delegateDeletion(environment, { ...row, head: headKey(log.topic.id, log.index) });
    if (put !== undefined) delegated.set(row, put);
  }
  const due = log.deleting
    .filter((row) => instance === undefined || row.instance === instance)
    .filter((row) => isDue(row) && (delegated.has(row) || environment.mayDelete(row) || isExpiredInFullStore(log, row)))
    .filter((row) => row === unwanted || log.repairs.unverifiedOf(row) === undefined)
    .slice(0, MAX_DELETED);
  const done: SegmentRow[] = [];
  const remove = async (row: SegmentRow): Promise<void> => {
    environment.readers.drop(row.id);
    if (delegated.has(row)) {
      done.push(row);
      return;
    }
    const instance = environment.engines.get(row.instance);
    if (instance === undefined) return; // the instance is not configured now, so the row stays until it is
    try {
      if (instance.engine.incarnation === row.incarnation) await instance.engine.delete(row.id);
      done.push(row);
    } catch (error) {
      environment.logger.warn({ segment: row.id, err: error }, 'a segment could not be deleted yet');
    }
  };
  await new Pace(environment.clock).map(due, remove, DELETES_AT_ONCE);
  if (done.length === 0) return;
  await log.own();
  await log.change(() => ({
    deletes: done.map((row) => row.seq),
    otherPuts: done.flatMap((row) => delegated.get(row) ?? []),
  }));
  environment.counters.deletedSegments.value += done.length;
}

function isExpiredInFullStore({ environment, logStart }: LogView, { instance, end }: SegmentRow): boolean {
  return end <= logStart && environment.shortage.isStoreFull(instance);
}

function deletionDueAt({ environment }: LogView, { instance, kept, deleteAfter = 0 }: SegmentRow): number {
  const { shortage, pause, tuning } = environment;
  if (kept === true || pause.isRetentionPaused || !shortage.affects(instance)) return deleteAfter;
  return deleteAfter - Math.max(0, tuning.deleteGraceMs - SHORT_GRACE_MS);
}

function rowsBelowLogStart(log: LogView, logStart: number): SegmentRow[] {
  const firstKept = log.rows.findIndex((row) => row.end > logStart);
  return firstKept < 0 ? [...log.rows] : log.rows.slice(0, firstKept);
}

/** Advances the log start and removes the rows below it from the chain, except the one that `kept` returns. */
async function dropRows(
  log: LogView,
  candidates: readonly SegmentRow[],
  logStart: number,
  graceMs: number,
  kept: (log: LogView) => SegmentRow | undefined = neededForProducerState,
): Promise<void> {
  const deleteAfter = Math.floor(deletionTime(log.environment.clock) + graceMs);
  await log.change(() => {
    // a merge may have replaced a candidate meanwhile; its replacement is dropped next time
    const needed = kept(log);
    const rows = candidates.filter((row) => row !== needed && log.rows.includes(row));
    const start = Math.max(log.logStart, logStart);
    if (rows.length === 0 && start === log.logStart) return undefined;
    // a lost segment has no data to delete
    const lost = rows.filter((row) => row.state === 'LOST');
    const deleting = rows
      .filter((row) => row.state !== 'LOST')
      .map((row) => ({ ...row, state: 'DELETING' as const, deleteAfter }));
    return { head: headFrom(log, start, needed), puts: deleting, deletes: lost.map((row) => row.seq) };
  });
}

/** Records when the log start first moves into or past a segment that stays, for erasure.ts. */
function headFrom(log: LogView, logStart: number, needed: SegmentRow | undefined): Partial<HeadRow> {
  const base = (log.rows.find((row) => row.end > logStart || row === needed) ?? log.open?.row)?.base ?? logStart;
  if (logStart === log.logStart || base >= logStart) return { logStart };
  return { logStart, trimmedAt: log.store.head.trimmedAt ?? Math.floor(deletionTime(log.environment.clock)) };
}
