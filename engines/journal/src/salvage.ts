/**
 * Salvages an open segment that has lost too many copies to determine its end, once an operator has accepted the loss.
 */
import { isStorageError, type SegmentId, StorageError } from '@robustmq/core';
import { isDamage } from './any-copy.ts';
import type { Members } from './members.ts';
import { isAmong } from './placement.ts';
import type { Disk, SegmentRow } from './rows.ts';

/**
 * @returns the row, sealed at the end of the longest copy; `undefined` if there is no copy
 * @throws FENCED; TIMEOUT while a disk that is still in the cluster is unresponsive, since it may hold more
 */
export async function salvage(members: Members, id: SegmentId, row: SegmentRow): Promise<SegmentRow | undefined> {
  const disks = await members.refresh();
  const remaining = row.replicas.filter((disk) => isAmong(disk, disks));
  const ends = await Promise.all(remaining.map((disk) => endOffsetOn(members, disk, id, row)));
  const end = Math.max(...ends);
  if (end < row.base) return undefined;
  return { ...row, state: 'SEALED', end, replicas: remaining.filter((_, at) => ends[at] === end), mayBeShort: true };
}

/** The error for a caller that has not accepted the loss and would otherwise reuse the offsets past the end. */
export function tailLostError(id: SegmentId, { end }: SegmentRow): StorageError {
  return new StorageError('SEGMENT_LOST', `The segment's records from offset ${end} on are lost`, {
    where: `segment ${id}`,
    hint: 'Run `topic recover --accept-loss` again: it did not finish',
  });
}

/** @returns -1 for a copy that is damaged or gone */
async function endOffsetOn(
  members: Members,
  { node, storage }: Disk,
  id: SegmentId,
  { copy, term }: SegmentRow,
): Promise<number> {
  try {
    return (await members.of(node).fence({ copy, storage }, { term })).end;
  } catch (cause) {
    if (isDamage(cause)) return -1;
    if (isStorageError(cause, 'FENCED')) throw cause;
    throw new StorageError('TIMEOUT', `Node ${node} may have the remaining data of the segment, but does not answer`, {
      where: `segment ${id}`,
      hint: `Restart it, or remove it with \`cluster remove ${node}\``,
      cause,
    });
  }
}
