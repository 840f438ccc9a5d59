/** How a manifest, which has no rows for gaps, keeps what a gap's row says about its cause. Pure. */
import type { SegmentRow } from '../chain/chain.ts';
import type { ArchivedSegment } from './manifest.ts';

/** For the gap from `base` to a segment. It is empty if records may be missing there. */
export function gapMarkBefore(segment: ArchivedSegment | undefined, base: number): Pick<SegmentRow, 'leftBy'> {
  const { gapLeftBy: leftBy, gapFrom = Number.POSITIVE_INFINITY } = segment ?? {};
  return leftBy !== undefined && gapFrom <= base ? { leftBy } : {};
}
