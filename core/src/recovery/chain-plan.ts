/** What a shard's chain becomes after lost history. Pure: `write-plan.ts` stores it. */
import { type HeadRow, isUnsealed, liveSegments, type SegmentRow, segmentId } from '../chain/chain.ts';
import { gapAfter } from '../shard/write/recovery.ts';
import { offsetAfter, type Skips } from './skips.ts';

export interface ShardRef {
  readonly topicId: string;
  readonly shard: number;
}

export interface ChainPlan extends ShardRef {
  readonly head: HeadRow;
  /** The rows to write, in this order. Other stored rows stay. */
  readonly rows: readonly SegmentRow[];
}

/** The row for the offsets from the end of `before` up to `end`. If either is -1, the shard's recovery sets it. */
export function gapRow(
  { topicId, shard }: ShardRef,
  seq: number,
  before: Parameters<typeof gapAfter>[0],
  end: number,
): SegmentRow {
  return { ...gapAfter(before, { seq, id: segmentId(topicId, shard, seq) }), end };
}

export interface SkipOptions {
  /** The wall time. The gap expires as if it were written then, so that readers have time to pass it. */
  readonly now: number;
  /** For a mirror, whose offsets are those of its source. */
  readonly keepsOffsets?: boolean | undefined;
}

/**
 * Moves a chain beyond the lost history.
 * @returns the new head, and the gap as the only row
 */
export function planSkip(
  { head, rows, ...ref }: ChainPlan,
  skips: Skips,
  { now, keepsOffsets }: SkipOptions,
): ChainPlan {
  const skipped = { ...head, epoch: head.epoch + skips.epochs, nextSeq: head.nextSeq + skips.segments };
  if (keepsOffsets) return { ...ref, head: skipped, rows: [] };
  const reserved = offsetAfter(head.reserved, head.peak, skips);
  const live = liveSegments(rows);
  // an empty shard gets a gap too, because a reader at its start must not find its offset out of range
  const last = live.at(-1) ?? { instance: '', incarnation: '', epoch: head.epoch };
  const known = live.reduce((highest, { end }) => Math.max(highest, end), -1);
  // recovery finds the end of an open segment, and extends the gap from there to the reserved offset
  const [base, end] = live.some(isUnsealed) ? [-1, -1] : [known < 0 ? head.logStart : known, reserved];
  const gap = gapRow(ref, head.nextSeq, { ...last, appendMaxTs: Math.floor(now), end: base }, end);
  return {
    ...ref,
    head: { ...skipped, reserved, nextSeq: skipped.nextSeq + 1 },
    rows: [{ ...gap, leftBy: skips.procedure }],
  };
}
