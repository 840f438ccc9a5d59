/** Records the removals that can be undone (`chain/removals.ts`), undoes them, and gives them up. */
import { isDeepStrictEqual } from 'node:util';
import type { HeadRow } from '../../chain/chain.ts';
import { expiresSooner, expiryOf, keptFrom, limitsOf, type Removal, withRemoval } from '../../chain/removals.ts';
import { lacksExpiry } from '../../chain/stored/missing-expiry.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { isHeldByQueue } from '../../settings/hold.ts';
import { isPurgedByStreams } from '../../settings/internal.ts';
import type { Topic } from '../../topic.ts';
import type { ShardEnvironment } from '../environment.ts';
import type { LogView } from '../log-view.ts';
import { keepInLog } from './keep.ts';
import { rowsPastRetention } from './pinned.ts';

/** Internal topics and copies follow something else, and records in memory would push those of other topics out. */
export function canUndo({ engines, originOf }: Pick<ShardEnvironment, 'engines' | 'originOf'>, topic: Topic): boolean {
  const isDurable = engines.get(topic.settings.engine)?.capabilities.durability !== 'none';
  return isDurable && !topic.internal && !originOf(topic).isCopy;
}

/** Call it before a trim. What a topic's only reader has finished is not kept. @returns the change of the head */
export async function keepTrimmed(log: LogView, isRequested: boolean): Promise<() => Partial<HeadRow>> {
  const { environment, topic } = log;
  const isKept =
    canUndo(environment, topic) && (isRequested || !isHeldByQueue(topic)) && !isPurgedByStreams(topic.name);
  const keepMs = isKept ? await environment.keepTime.refresh() : 0;
  return () => added(log, { expiry: expiryOf(topic.settings) }, keepMs);
}

/** Whether the head lacks a deletion, an undo or a change of the retention that the topic's row has. */
export function isBehind(head: HeadRow, topic: Topic): boolean {
  const hasOtherExpiry = head.expiry !== undefined && !isDeepStrictEqual(head.expiry, expiryOf(topic.settings));
  return (head.turn ?? 0) < (topic.undo?.turn ?? 0) || hasOtherExpiry || lacksExpiry(head);
}

/** Adds the lowered retention that a shard has yet to notice, because it is not open or its owner is down. */
export function withPendingRemoval(environment: ShardEnvironment, head: HeadRow, topic: Topic | undefined): HeadRow {
  const { expiry, logStart, removals = [] } = head;
  if (!expiry || !topic || !expiresSooner(expiry, topic.settings) || !canUndo(environment, topic)) return head;
  return { ...head, removals: [...removals, { from: logStart, at: Math.floor(environment.clock.wall()), expiry }] };
}

/** Whether the log still begins with the records of a deleted topic that a client has created again. */
export function awaitsCut({ store, topic: { undo } }: Pick<LogView, 'store' | 'topic'>): boolean {
  return undo?.recreated !== undefined && (store.head.turn ?? 0) < undo.turn;
}

/** Applies what {@link isBehind} finds. A log that {@link awaitsCut} must take no append meanwhile. */
export async function followTopic(log: LogView): Promise<void> {
  if (!isBehind(log.store.head, log.topic)) return;
  const keepMs = await log.environment.keepTime.refresh();
  await log.own();
  if (awaitsCut(log)) {
    // appends from before the deletion may still be in flight
    await log.rollNow();
    await keepInLog(log, log.rows);
  }
  await log.change(() => {
    const { topic, store } = log;
    const { turn = 0, recreated } = topic.undo ?? {};
    const [before, expiry] = [store.head.expiry, expiryOf(topic.settings)];
    if (recreated !== undefined && awaitsCut(log)) {
      const end = log.committed;
      const removal = added(log, { at: recreated.deletedAt, expiry: before ?? expiry, end }, keepMs);
      return { head: { ...removal, turn, expiry, logStart: end, cutAt: end, trimmedAt: trimTime(log) } };
    }
    if ((store.head.turn ?? 0) < turn)
      return {
        head: { turn, expiry, logStart: storedFrom(log), removals: undefined, trims: undefined, cutAt: undefined },
      };
    if (!isBehind(store.head, topic)) return undefined;
    const isLowered = before !== undefined && expiresSooner(before, expiry) && canUndo(log.environment, topic);
    return { head: { ...(isLowered && added(log, { expiry: before }, keepMs)), expiry } };
  });
}

/** Ends the removals that are too old, or whose space is needed. Retention then deletes their segments. */
export async function endRemovals(log: LogView): Promise<void> {
  const { removals } = log.store.head;
  if (removals === undefined) return;
  const { keepTime, shortage, clock, logger } = log.environment;
  const { isCopy } = log.origin;
  if (!isCopy) await keepTime.stillKeeps(Math.min(...removals.map(({ at }) => at)));
  const wall = deletionTime(clock);
  const from = keptFrom(log.store.head);
  const stored = [...log.rows, ...(log.open ? [{ ...log.open.row, end: log.committed }] : [])];
  const full = stored.find((row) => row.base < log.logStart && row.end > from && shortage.affects(row.instance));
  const isKept = ({ at, until = 0 }: Removal): boolean => (isCopy ? wall < until : keepTime.keeps(at));
  const left = (full ? [] : removals.filter(isKept)).map((removal) => {
    // a copy's source gives up what has expired there, so only the limits that were set here apply
    const limits = isCopy ? log.origin.retention(log.topic) : limitsOf(removal.expiry);
    const { end: expiredTo = 0, appendMaxTs = 0 } = rowsPastRetention(log, limits, wall, 0).at(-1) ?? {};
    const isPast =
      isCopy || (appendMaxTs > removal.at && expiredTo > (removal.end ?? 0) && log.topic.undo?.deletedAt === undefined);
    return { ...removal, from: Math.max(removal.from, isPast ? Math.min(expiredTo, log.logStart) : 0) };
  });
  if (isDeepStrictEqual(left, removals)) return;
  if (full !== undefined)
    logger.warn(
      { shard: log.where, engine: full.instance },
      'space is short, so removed records are deleted now, and `topic restore` cannot undo their removal',
    );
  await log.own();
  await log.change(() => {
    const head = { removals: left.length > 0 ? left : undefined, trimmedAt: trimTime(log) };
    return log.store.head.removals === removals ? { head } : undefined;
  });
}

function added(log: LogView, removal: Omit<Removal, 'from' | 'at'> & Partial<Removal>, keepMs: number) {
  const defaults = { from: log.logStart, at: Math.floor(log.environment.clock.wall()) };
  return keepMs === 0 ? {} : { removals: withRemoval(log.store.head.removals, { ...defaults, ...removal }, keepMs) };
}

/** A lack of memory, or an operator who has given up damaged records, may have dropped segments that were kept. */
export function storedFrom({ store, rows, open, logStart }: LogView): number {
  const first = rows[0] ?? open?.row;
  return Math.min(logStart, Math.max(keptFrom(store.head), first?.erasedTo ?? first?.base ?? logStart));
}

export function trimTime({ store, environment }: LogView): number {
  return store.head.trimmedAt ?? Math.floor(deletionTime(environment.clock));
}
