import type { SegmentRow } from '../../chain/chain.ts';
import { isInTier } from '../../chain/replacement.ts';
import type { EngineInstance } from '../../engine/instance.ts';

/**
 * Within one instance a single manifest replaces the source with the copy. But a restore may still depend on the
 * appends to a source that no manifest has listed.
 */
export function markMoved(source: SegmentRow, to: EngineInstance): Pick<SegmentRow, 'movedTo'> {
  const { shelf } = to.engine;
  const wasAppended = shelf?.listed !== undefined && source.appendMinTs === undefined && !isInTier(source);
  return shelf !== undefined && (source.instance !== to.name || wasAppended) ? { movedTo: to.name } : {};
}

/** Whether the records of this DELETING segment are also in its replacement, so that a full disk may drop it early. */
export function isSpareCopy(row: SegmentRow): boolean {
  return row.kept === true || (row.movedTo !== undefined && row.movedTo !== row.instance);
}
