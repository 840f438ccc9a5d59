/** A mirror keeps what its source keeps for an undo, and follows the undo (docs/decisions/113-topic-restore.md). */

import { isDeepStrictEqual } from 'node:util';
import type { HeadRow } from '../chain/chain.ts';
import { type Expiry, keptFrom, limitsOf, type Removal, widest } from '../chain/removals.ts';
import { retainedFrom } from '../chain/retained-from.ts';
import { FIRST_FORMAT } from '../membership/format.ts';
import { timeToStore } from '../runtime/deletion-clock.ts';
import type { LogView } from '../shard/log-view.ts';
import { LogShard } from '../shard/shard.ts';
import { storedFrom, trimTime } from '../shard/upkeep/removals.ts';
import type { Shard } from '../shard.ts';

/** A source that has just started, or that is a mirror itself, may not know how long it keeps records. */
const MIN_KEEP_MS = 3_600_000;
/** Times that differ by less than this share of the keep time are not worth a commit. */
const STEPS_PER_KEEP = 32;

/** Where a source's log starts, according to one of its answers. */
export interface SourceStart {
  readonly logStart: number;
  readonly kept?: KeptAtSource | undefined;
}

export interface KeptAtSource {
  /** The offset to which an undo would lower the log start. */
  readonly from: number;
  /** The wall time of the latest removal. */
  readonly at: number;
  readonly keepMs: number;
  /** The limits that an undo would put back. */
  readonly retention: Expiry['retention'];
}

export interface MissingOffsets {
  readonly from: number;
  readonly end: number;
}

/**
 * At the source: what can come back below the log start of an answer. If an undo has overtaken the answer, that is what
 * has come back, so a mirror never deletes it.
 */
export function keptBelow(shard: Shard, logStart: number): KeptAtSource | undefined {
  if (!(shard instanceof LogShard)) return undefined;
  const { store, topic, environment } = shard.log;
  const from = retainedFrom({ ...store.head, logStart: keptFrom(store.head) });
  if (from >= logStart) return undefined;
  const { removals = [] } = store.head;
  return {
    from,
    at: removals.at(-1)?.at ?? Math.floor(environment.clock.wall()),
    keepMs: environment.keepTime.ms,
    retention: limitsOf(removals.map(({ expiry }) => expiry).reduce(widest, topic.settings)),
  };
}

/** At the mirror: lowers the log start and sets the removal, but never trims. @returns undefined if nothing changes */
export function headAfter(log: LogView, source: SourceStart): Partial<HeadRow> | undefined {
  const { head } = log.store;
  if (head.removals === undefined && source.kept === undefined) return undefined;
  if (log.topic.mirror === undefined || head.mirror?.end !== undefined) return undefined;
  const stored = storedFrom(log);
  const logStart = Math.max(stored, Math.min(log.logStart, source.logStart));
  const removal = removalFor(log, source, stored);
  if (logStart === log.logStart && removal === head.removals?.[0]) return undefined;
  const next = { logStart, removals: removal && [removal] };
  return keptFrom(next) > keptFrom(head) ? { ...next, trimmedAt: trimTime(log) } : next;
}

/** The last offsets from the source's log start on that the mirror never copied, or has deleted for good. */
export function missingFrom(log: LogView, sourceStart: number): MissingOffsets | undefined {
  const gap = log.gaps && log.rows.findLast(({ state, end }) => state === 'LOST' && end > sourceStart);
  if (gap) return { from: Math.max(gap.base, sourceStart), end: gap.end };
  if (log.logStart <= sourceStart) return undefined;
  const { ms, bytes } = log.origin.retention(log.topic);
  return ms < 0 && bytes < 0 ? { from: sourceStart, end: log.logStart } : undefined;
}

/** @returns the head's own removal if that is still right */
function removalFor(log: LogView, { logStart, kept }: SourceStart, stored: number): Removal | undefined {
  const { clock, format, shortage } = log.environment;
  const { cleanup, engine } = log.topic.settings;
  const known = log.store.head.removals?.[0];
  // nodes of the first format would erase what is below a log start
  if (kept === undefined || format?.() === FIRST_FORMAT) return undefined;
  const from = Math.max(kept.from, stored);
  if (from >= logStart || (known === undefined && shortage.affects(engine))) return undefined;
  const keepMs = Math.max(kept.keepMs, MIN_KEEP_MS);
  const until = Math.floor(timeToStore(clock)) + keepMs;
  const removal = { from, at: kept.at, expiry: { cleanup, retention: kept.retention }, until };
  if (known?.from !== from || !isDeepStrictEqual(known.expiry, removal.expiry)) return removal;
  const offMs = Math.max(Math.abs(known.at - kept.at), Math.abs((known.until ?? 0) - until));
  return offMs < keepMs / STEPS_PER_KEEP ? known : removal;
}
