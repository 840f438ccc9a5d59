/** What a checkpoint records about each open segment. */
import type { SegmentRow } from './checkpoint.ts';
import type { OpenSegment } from './segment/open-segment.ts';

/** State up to this size is stored in the checkpoint; larger state gets its own file. */
export const INLINE_STATE_BYTES = 512;

/**
 * Whether the checkpoint needs a row for the segment. It does not if the segment has a footer, or if its large state is
 * not yet in a file, in which case the segment is rebuilt from the WAL.
 */
export function belongsInCheckpoint(segment: OpenSegment): boolean {
  return !segment.hasFooter && (segment.state?.length ?? 0) <= INLINE_STATE_BYTES;
}

export function rowOf(segment: OpenSegment): SegmentRow {
  const { snapshot } = segment;
  return {
    id: segment.id,
    number: segment.number,
    nonce: segment.nonce,
    base: segment.base,
    epoch: segment.epoch,
    fencedEpoch: segment.fencedEpoch,
    ...segment.synced,
    ...(segment.state === undefined ? {} : { state: Buffer.from(segment.state).toString('base64') }),
    ...(segment.corrupt === undefined ? {} : { corrupt: segment.corrupt }),
    ...(segment.mayBeShort && { mayBeShort: true }),
    ...(segment.hasSnapshotFile && { hasSnapshotFile: true }),
    // a larger snapshot is in the WAL, after this checkpoint's position
    ...(snapshot !== undefined &&
      snapshot.state.length <= INLINE_STATE_BYTES && {
        snapshot: { at: snapshot.at, state: Buffer.from(snapshot.state).toString('base64') },
      }),
  };
}
