/** Rebuilds a shard's chain from an archive alone. Pure. */
import { type HeadRow, NEW_HEAD, type SegmentRow } from '../chain/chain.ts';
import { type ChainPlan, gapRow, planSkip, type ShardRef } from '../recovery/chain-plan.ts';
import { skipsFor } from '../recovery/skips.ts';
import type { JoinedShard } from './join-tiers.ts';
import type { ArchivedSegment } from './manifest.ts';

export interface RestoredChainOptions extends ShardRef {
  /** Time since the manifest was written, in ms. More records may have been appended during it. */
  readonly elapsedMs: number;
  /** The topic's engine. Segments on it have not been archived yet. */
  readonly engine: string;
  tierOf(segment: ArchivedSegment): Pick<SegmentRow, 'instance' | 'incarnation'>;
}

/**
 * The rows cover `head.logStart` to `head.reserved`, with gaps for the ranges that are not in the archive. They are
 * followed by the segments that are to be deleted.
 */
export function restoredChain(found: JoinedShard | undefined, options: RestoredChainOptions): ChainPlan {
  const { topicId, shard, elapsedMs } = options;
  const { epoch, reserved, nextSeq, logStart, segments, replaced } = found ?? {
    ...NEW_HEAD,
    segments: [],
    replaced: [],
  };
  const appendMaxTs = segments.at(-1)?.appendMaxTs ?? 0;
  let seq = nextSeq;
  const rows: SegmentRow[] = [];
  for (const segment of segments) {
    const before = rows.at(-1);
    if (before !== undefined && before.end < segment.base)
      rows.push(gapRow(options, seq++, { ...before, appendMaxTs }, segment.base));
    rows.push(toSealedRow(segment, options));
  }
  const head: HeadRow = {
    epoch: segments.reduce((highest, segment) => Math.max(highest, segment.epoch), epoch),
    owner: 0,
    logStart: Math.max(logStart, rows[0]?.base ?? 0),
    reserved,
    nextSeq: seq,
  };
  const skipped = planSkip({ topicId, shard, head, rows }, skipsFor('archive', { ms: elapsedMs }));
  const deleting = replaced.map((segment): SegmentRow => ({ ...toSealedRow(segment, options), state: 'DELETING' }));
  return { ...skipped, rows: [...rows, ...skipped.rows, ...deleting] };
}

export function toSealedRow(
  archived: ArchivedSegment,
  { engine, tierOf }: Pick<RestoredChainOptions, 'engine' | 'tierOf'>,
): SegmentRow {
  const { place: _, gapFrom: __, ...segment } = archived;
  const { instance, incarnation } = tierOf(archived);
  return { ...segment, instance, incarnation, state: 'SEALED', ...(instance !== engine && { archived: true }) };
}
