/**
 * Finds where a manifest stops agreeing with a chain. That happens if an older copy of the chain has used the store:
 * it has sealed a segment early, and may have given the following offsets to other records. Pure.
 */
import type { ArchivedSegment } from '../../archive/manifest.ts';
import { type EpochStart, firstOverlap, isUnsealed, type SegmentRow } from '../../chain/chain.ts';

export interface Fork {
  readonly segment: ArchivedSegment;
  /** The manifest is used only below this offset. */
  readonly end: number;
  /** The chain's segment at `end`, if the copy may have deleted its records before `end` from the store. */
  readonly tail?: SegmentRow;
}

type Epochs = Pick<SegmentRow, 'base' | 'epoch' | 'epochs'>;

/** An open row whose end is not known counts as longer than any listed segment. */
export function findFork(
  rows: readonly SegmentRow[],
  listed: readonly ArchivedSegment[],
  hasManifest: (instance: string) => boolean,
  divergedAt?: number,
): Fork | undefined {
  const known = new Set(rows.filter((row) => !isUnsealed(row)).map(({ id, base, end }) => `${id} ${base} ${end}`));
  const unknown = listed.filter(({ id, base, end }) => !known.has(`${id} ${base} ${end}`));
  for (const row of rows.toSorted((a, b) => a.base - b.base || b.seq - a.seq)) {
    const segment = firstOverlap(row.base === divergedAt ? listed : unknown, row);
    if (segment === undefined || row.end === row.base) continue;
    if (row.base === divergedAt) return { segment, end: row.base };
    const changes = [...epochsOf(row), ...epochsOf(segment)]
      .map(({ base }) => base)
      .filter((at) => at >= row.base && epochAt(row, at) !== epochAt(segment, at));
    const end = Math.min(segment.end, ...changes);
    if (row.end >= 0 && end >= row.end) continue;
    const isSplit = hasManifest(row.instance) && row.state !== 'LOST' && row.base < end;
    return isSplit ? { segment, end, tail: row } : { segment, end: row.base };
  }
  return undefined;
}

/** A mirror cannot fill a hole later, so it fetches everything behind the first one again. */
export function findHole(listed: readonly ArchivedSegment[], from: number): Fork | undefined {
  const segment = listed.find(({ gapFrom, base }, at) => (gapFrom ?? base) > Math.max(from, listed[at - 1]?.end ?? 0));
  return segment && { segment, end: segment.base };
}

export function isSameSegment(own: SegmentRow, listed: SegmentRow): boolean {
  if (own.instance !== listed.instance) return false;
  return own.base < 0 || (own.base === listed.base && (isUnsealed(own) || own.end === listed.end));
}

export function epochsOf({ base, epoch, epochs }: Epochs): readonly EpochStart[] {
  return epochs ?? [{ epoch, base }];
}

function epochAt(segment: Epochs, offset: number): number | undefined {
  return epochsOf(segment).findLast(({ base }) => base <= offset)?.epoch;
}
