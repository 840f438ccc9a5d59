/** Rebuilds a shard's chain from an archive alone. Pure. */
import { NEW_HEAD, type SegmentRow } from '../chain/chain.ts';
import { type ChainPlan, planSkip, type ShardRef } from '../recovery/chain-plan.ts';
import { skipsFor } from '../recovery/skips.ts';
import type { JoinedShard } from './join-tiers.ts';
import type { ArchivedSegment } from './manifest.ts';
import { resumedChain } from './resumed-chain.ts';

export interface RestoredChainOptions extends ShardRef {
  /** Time since the manifest was written, in ms. More records may have been appended during it. */
  readonly elapsedMs: number;
  readonly now: number;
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
  const archived: JoinedShard = found ?? { ...NEW_HEAD, shard, segments: [], replaced: [] };
  const { segments, replaced, peak, listedEnd = 0 } = archived;
  const listed = segments.map((segment) => toSealedRow(segment, options));
  const epoch = listed.reduce((highest, row) => Math.max(highest, row.epoch), 0);
  // lost segments are not shown as part of the gap
  const logStart = listed.length > 0 ? 0 : Math.max(archived.logStart, listedEnd);
  const chain = resumedChain({ ...NEW_HEAD, epoch, logStart, peak }, [], {
    topicId,
    archived,
    listed,
    gone: new Set(),
  });
  const skipped = planSkip(chain, skipsFor('archive', { ms: elapsedMs }), options);
  const deleting = replaced.map((segment): SegmentRow => ({ ...toSealedRow(segment, options), state: 'DELETING' }));
  return { ...skipped, rows: [...chain.rows, ...skipped.rows, ...deleting] };
}

export function toSealedRow(
  archived: ArchivedSegment,
  { engine, tierOf }: Pick<RestoredChainOptions, 'engine' | 'tierOf'>,
): SegmentRow {
  const { place: _, gapFrom: __, gapLeftBy: ___, ...segment } = archived;
  const { instance, incarnation } = tierOf(archived);
  return { ...segment, instance, incarnation, state: 'SEALED', ...(instance !== engine && { archived: true }) };
}
