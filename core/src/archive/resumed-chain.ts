/** Updates a backup's chain from manifests that were written later. For an archive restore it starts empty. Pure. */

import { firstOverlap, type HeadRow, isUnsealed, liveSegments, type SegmentRow } from '../chain/chain.ts';
import { highestPeak } from '../chain/peak.ts';
import { type ChainPlan, gapRow } from '../recovery/chain-plan.ts';
import { gapMarkBefore } from './gap-marks.ts';
import type { ArchivedShard } from './manifest.ts';

export interface ResumedChainOptions {
  readonly topicId: string;
  readonly archived: ArchivedShard;
  /** In offset order. Each has all records of the rows that it overlaps. */
  readonly listed: readonly SegmentRow[];
  /** The rows whose records the original has deleted. */
  readonly gone: ReadonlySet<SegmentRow>;
}

/** @returns the rows to write, in an order that can be interrupted and computed again */
export function resumedChain(
  before: HeadRow,
  rows: readonly SegmentRow[],
  { topicId, archived, listed, gone }: ResumedChainOptions,
): ChainPlan {
  const ref = { topicId, shard: archived.shard };
  const live = liveSegments(rows);
  const known = new Set(rows.filter((row) => !isUnsealed(row)).map(({ id }) => id));
  const listedIds = new Set(listed.map(({ id }) => id));
  const unlisted = live.filter((row) => !listedIds.has(row.id) || isUnsealed(row));
  const newer = listed.filter(({ id }) => !known.has(id));
  // nothing can follow an open segment that stays, because it is sealed only when the shard opens
  const open = live.find((row) => isUnsealed(row) && row.base >= 0 && !gone.has(row) && !firstOverlap(newer, row));
  const added = newer.filter(({ base }) => open === undefined || base < open.base);
  const knownEnd = live.reduce((end, row) => Math.max(end, row.base, row.end), 0);
  const isExtended = added.some(({ end }) => end > knownEnd);
  const replaced = new Set(
    unlisted.filter((row) => (row.base < 0 ? isExtended : gone.has(row) || firstOverlap(added, row))),
  );
  const deleting = [...replaced]
    .filter(({ id }) => !listedIds.has(id))
    .map((row): SegmentRow => ({ ...row, state: 'DELETING', end: Math.max(row.base, row.end), deleteAfter: 0 }));

  const chain = liveSegments([...live.filter((row) => !replaced.has(row) && row.base >= 0), ...added]);
  let nextSeq = Math.max(before.nextSeq, archived.nextSeq);
  const gaps = chain.flatMap((row, at) => {
    const end = chain[at + 1]?.base ?? row.end;
    if (row.end < 0 || end <= row.end) return [];
    const next = archived.segments.find(({ base }) => base === end);
    return { ...gapRow(ref, nextSeq++, row, end), ...gapMarkBefore(next, row.end) };
  });
  const start = chain[0]?.base ?? 0;
  const head = {
    ...before,
    nextSeq,
    epoch: Math.max(before.epoch, archived.epoch),
    reserved: Math.max(before.reserved, archived.reserved),
    peak: highestPeak(before.peak, archived.peak),
    // the original's deletions are repeated only if they take none of the backup's records
    logStart: Math.max(before.logStart, start, start >= knownEnd && start === added[0]?.base ? archived.logStart : 0),
  };
  const sources = Map.groupBy(replaced, (row) => firstOverlap(added, row));
  return { ...ref, head, rows: [...deleting, ...added.map((row) => withOwnOutcomes(row, sources.get(row))), ...gaps] };
}

/** An earlier takeover may have hidden transactions that this chain has whole, or the other way round. */
function withOwnOutcomes(row: SegmentRow, sources: readonly SegmentRow[] = []): SegmentRow {
  const last = sources.at(-1);
  if (last?.state !== 'SEALED' || last.end !== row.end || row.compacted || sources[0]?.base !== row.base) return row;
  return { ...row, aborted: sources.flatMap(({ aborted = [] }) => aborted), uncommitted: last.uncommitted ?? [] };
}
