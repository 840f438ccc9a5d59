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
  const { segments, replaced, ...archived } = found ?? { ...NEW_HEAD, shard, segments: [], replaced: [] };
  const listed = segments.map((segment) => toSealedRow(segment, options));
  const epoch = listed.reduce((highest, row) => Math.max(highest, row.epoch), 0);
  const chain = resumedChain({ ...NEW_HEAD, epoch }, [], { topicId, archived, listed, gone: new Set() });
  const skipped = planSkip(chain, skipsFor('archive', { ms: elapsedMs }));
  const deleting = replaced.map((segment): SegmentRow => ({ ...toSealedRow(segment, options), state: 'DELETING' }));
  return { ...skipped, rows: [...chain.rows, ...skipped.rows, ...deleting] };
}

export function toSealedRow(
  archived: ArchivedSegment,
  { engine, tierOf }: Pick<RestoredChainOptions, 'engine' | 'tierOf'>,
): SegmentRow {
  const { place: _, gapFrom: __, ...segment } = archived;
  const { instance, incarnation } = tierOf(archived);
  return { ...segment, instance, incarnation, state: 'SEALED', ...(instance !== engine && { archived: true }) };
}
