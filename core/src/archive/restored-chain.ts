/** Rebuilds a shard's chain from an archive alone. Pure. */
import { MAX_OFFSET } from '../batch/check.ts';
import { type HeadRow, NEW_HEAD, type SegmentRow, segmentId } from '../chain/chain.ts';
import type { JoinedShard } from './join-tiers.ts';
import type { ArchivedSegment } from './manifest.ts';

export interface RestoredChain {
  readonly head: HeadRow;
  /**
   * The rows cover `head.logStart` to `head.reserved` without gaps. Ranges that are not in the archive are marked lost.
   * They are followed by the segments that are to be deleted.
   */
  readonly rows: readonly SegmentRow[];
}

export interface RestoredChainOptions {
  readonly topicId: string;
  readonly shard: number;
  /** Time since the manifest was written, in ms. More records may have been appended during it. */
  readonly elapsedMs: number;
  /** The topic's engine. Segments on it have not been archived yet. */
  readonly engine: string;
  tierOf(segment: ArchivedSegment): Pick<SegmentRow, 'instance' | 'incarnation'>;
}

/** An upper bound on a shard's append rate. */
const MAX_OFFSETS_PER_MS = 1000;
const OFFSET_STEP: number = 1 << 20;
/** Headroom for epochs and segments that may have been created after the manifest. */
const EPOCH_GAP = 10_000;
export const SEQ_GAP: number = 1 << 20;

/**
 * New offsets, epochs and segments are numbered above anything the old cluster may have assigned, so that no client
 * confuses old and new. The skipped range becomes an offset gap.
 */
export function restoredChain(found: JoinedShard | undefined, options: RestoredChainOptions): RestoredChain {
  const { shard, epoch, reserved, nextSeq, logStart, segments } = found ?? { ...NEW_HEAD, ...options, segments: [] };
  const next = unusedOffset(reserved, options.elapsedMs);
  let seq = nextSeq;
  const offsetGap = ({ end: base, epoch, instance, incarnation }: SegmentRow, end: number): SegmentRow => {
    const id = segmentId(options.topicId, shard, seq);
    const times = { minTs: -1, maxTs: -1, appendMaxTs: segments.at(-1)?.appendMaxTs ?? 0 };
    return { seq: seq++, id, instance, incarnation, state: 'LOST', base, end, epoch, bytes: 0, crc: 0, ...times };
  };
  const rows: SegmentRow[] = [];
  for (const segment of segments) {
    const before = rows.at(-1);
    if (before !== undefined && before.end < segment.base) rows.push(offsetGap(before, segment.base));
    rows.push(toSealedRow(segment, options));
  }
  const last = rows.at(-1);
  if (last !== undefined) rows.push(offsetGap(last, next));
  for (const segment of found?.replaced ?? []) rows.push({ ...toSealedRow(segment, options), state: 'DELETING' });
  const head: HeadRow = {
    epoch: segments.reduce((highest, segment) => Math.max(highest, segment.epoch), epoch) + EPOCH_GAP,
    owner: 0,
    logStart: Math.max(logStart, rows[0]?.base ?? next),
    reserved: next,
    nextSeq: seq + SEQ_GAP,
  };
  return { head, rows };
}

/** An offset above all that a shard can have assigned in the time since it ended at `end`. */
export function unusedOffset(end: number, elapsedMs: number): number {
  const grown = end + Math.max(OFFSET_STEP, MAX_OFFSETS_PER_MS * elapsedMs);
  return Math.min(Math.ceil(grown / OFFSET_STEP) * OFFSET_STEP, MAX_OFFSET);
}

/** Whether an earlier restore skipped the offsets before `segment`. Manifests of older releases have no `gapFrom`. */
export function followsRestore(before: ArchivedSegment, segment: ArchivedSegment): boolean {
  return segment.base % OFFSET_STEP === 0 && segment.epoch >= before.epoch + EPOCH_GAP;
}

export function toSealedRow(
  archived: ArchivedSegment,
  { engine, tierOf }: Pick<RestoredChainOptions, 'engine' | 'tierOf'>,
): SegmentRow {
  const { place: _, gapFrom: __, ...segment } = archived;
  const { instance, incarnation } = tierOf(archived);
  return { ...segment, instance, incarnation, state: 'SEALED', ...(instance !== engine && { archived: true }) };
}
