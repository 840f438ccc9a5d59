/** The rows of segments that replace others. */
import type { AbortedTransaction, BegunTransaction } from '../batch/transactions/aborted.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { epochStarts, type SegmentRow, type SegmentStats } from './chain.ts';

export function replacement(
  rows: readonly SegmentRow[],
  made: {
    seq: number;
    id: string;
    to: EngineInstance;
    disk: { readonly node?: number };
    stats: SegmentStats;
    aborted: readonly AbortedTransaction[];
    uncommitted: readonly BegunTransaction[];
    compacted: boolean;
    isForTier: boolean;
    appendMinTs: number;
    erasedTo: number | undefined;
  },
): SegmentRow {
  const first = rows[0] as SegmentRow; // the caller has checked that `rows` is not empty
  const last = rows.at(-1) as SegmentRow;
  const epochs = epochStarts(rows);
  const { aborted, uncommitted } = made;
  return {
    seq: made.seq,
    id: made.id,
    instance: made.to.name,
    incarnation: made.to.engine.incarnation,
    ...made.disk,
    state: 'SEALED',
    base: first.base,
    end: last.end,
    epoch: last.epoch,
    ...(epochs.length > 1 ? { epochs } : {}),
    ...made.stats.fields(),
    appendMaxTs: Math.max(...rows.map((row) => row.appendMaxTs)),
    appendMinTs: made.appendMinTs,
    ...(first.firstAppendTs !== undefined && !made.isForTier && { firstAppendTs: first.firstAppendTs }),
    ...(first.openedAt !== undefined && !made.isForTier && { openedAt: first.openedAt }),
    ...(aborted.length > 0 ? { aborted } : {}),
    ...(uncommitted.length > 0 ? { uncommitted } : {}),
    ...(made.erasedTo === undefined ? {} : { erasedTo: made.erasedTo }),
    ...(last.openFrom === undefined ? {} : { openFrom: last.openFrom }),
    ...(last.reset && { reset: last.reset }),
    ...(last.endState === undefined ? {} : { endState: last.endState }),
    ...(made.compacted || rows.every((row) => row.compacted) ? { compacted: true } : {}),
    ...(made.isForTier || rows.every((row) => row.archived && row.instance === made.to.name) ? { archived: true } : {}),
  };
}

/** Whether the segment was moved to its instance because of its age. */
export function isInTier(row: SegmentRow | undefined): boolean {
  return row?.archived === true;
}

/** The row for a copy of the segment, which is in a tier only if it stays on the same instance. */
export function onInstance({ archived, ...row }: SegmentRow, instance: string): SegmentRow {
  return { ...row, ...(archived && instance === row.instance && { archived }), instance };
}
