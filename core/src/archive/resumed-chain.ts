/** Updates the chain of a backup from manifests that the original wrote later. Pure. */
import { type HeadRow, isUnsealed, liveSegments, type SegmentRow, segmentId } from '../shard/chain.ts';
import { gapAfter } from '../shard/recovery.ts';
import type { ArchivedShard } from './manifest.ts';

export interface ResumedChainOptions {
  readonly topicId: string;
  readonly archived: ArchivedShard;
  /** Its segments, as rows. */
  readonly listed: readonly SegmentRow[];
  hasManifest(instance: string): boolean;
}

/** @returns the rows to write, in an order that can be interrupted and computed again */
export function resumedChain(
  before: HeadRow,
  rows: readonly SegmentRow[],
  { topicId, archived, listed, hasManifest }: ResumedChainOptions,
): { readonly head: HeadRow; readonly changed: readonly SegmentRow[] } {
  const live = liveSegments(rows);
  const known = new Set(rows.filter((row) => !isUnsealed(row)).map(({ id }) => id));
  const listedIds = new Set(listed.map(({ id }) => id));
  const unlisted = live.filter((row) => !listedIds.has(row.id) || isUnsealed(row));
  const isExpired = (row: SegmentRow): boolean =>
    hasManifest(row.instance) &&
    row.base >= 0 &&
    (isUnsealed(row) ? row.base < Math.min(archived.logStart, listed[0]?.base ?? 0) : row.end <= archived.logStart);
  // a segment that ends inside one of the backup's is from another copy's history
  const newer = listed.filter(
    (one) => !known.has(one.id) && !unlisted.some((row) => overlaps(row, one) && row.end > one.end),
  );
  // nothing can follow an open segment that stays, because its end is not known yet
  const open = live.find(
    (row) => isUnsealed(row) && row.base >= 0 && !isExpired(row) && !newer.some((one) => overlaps(row, one)),
  );
  const added = newer.filter(({ base }) => open === undefined || base < open.base);
  const knownEnd = live.reduce((end, row) => Math.max(end, row.base, row.end), 0);
  const isExtended = added.some(({ end }) => end > knownEnd);
  const replaced = new Set(
    unlisted.filter((row) => (row.base < 0 ? isExtended : isExpired(row) || added.some((one) => overlaps(row, one)))),
  );
  const deleting = [...replaced]
    .filter(({ id }) => !listedIds.has(id))
    .map((row): SegmentRow => ({ ...row, state: 'DELETING', end: Math.max(row.base, row.end), deleteAfter: 0 }));

  const chain = liveSegments([...live.filter((row) => !replaced.has(row) && row.base >= 0), ...added]);
  let nextSeq = Math.max(before.nextSeq, archived.nextSeq);
  const gaps = chain.flatMap((row, at) => {
    const end = chain[at + 1]?.base ?? row.end;
    if (row.end < 0 || end <= row.end) return [];
    const seq = nextSeq++;
    return { ...gapAfter(row, { seq, id: segmentId(topicId, archived.shard, seq) }), end };
  });
  const head = {
    ...before,
    nextSeq,
    epoch: Math.max(before.epoch, archived.epoch),
    reserved: Math.max(before.reserved, archived.reserved),
    logStart: Math.max(before.logStart, chain[0]?.base ?? 0),
  };
  return { head, changed: [...deleting, ...added, ...gaps] };
}

/** Of an open segment, only the first offset is known. */
function overlaps(row: SegmentRow, sealed: SegmentRow): boolean {
  return row.base < sealed.end && Math.max(row.end, row.base + 1) > sealed.base;
}
