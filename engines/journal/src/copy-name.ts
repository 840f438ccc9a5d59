/**
 * A copy's name is the segment id, a dot and eight random hex digits. If the segment may use the reserved space of a
 * full disk, the first digit is replaced by `r`. That way a replica still knows of this permission after a restart.
 */
import type { Random, SegmentId } from '@robustmq/core';

export function newCopyName(id: SegmentId, random: Random, mayUseReserve = false): string {
  const digits = random.uuid().slice(0, 8);
  return `${id}.${mayUseReserve ? `r${digits.slice(1)}` : digits}`;
}

export function segmentOfCopy(copy: string): SegmentId {
  return copy.slice(0, copy.lastIndexOf('.'));
}

export function copyMayUseReserve(copy: string): boolean {
  return /\.r[^.]{7}$/.test(copy);
}
