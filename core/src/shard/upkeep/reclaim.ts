/**
 * Frees the space of a segment that is mostly trimmed or beyond `retention.bytes`. Retention deletes only whole sealed
 * segments, and on a full disk no append will ever complete the open one or push the oldest one out.
 */

import { type SegmentRow, SegmentStats } from '../../chain/chain.ts';
import type { LogView } from '../log-view.ts';
import { isPinned, pinnedFrom } from '../pins.ts';
import { useSegment } from '../read/reading.ts';
import { batchesOf } from '../write/recovery.ts';
import { replace, stateAt } from './erasure.ts';
import { pinsOn } from './pinned.ts';
import { trimTo } from './retention.ts';

/** The records that stay are copied into the engine's reserve, which consumer state needs too. */
const MAX_KEPT_BYTES = 8 * 1024 * 1024;
/** An engine that needs no copy still has the segment read, which is not worth it for less than the rest. */
const MAX_KEPT_SHARE = 0.95;

type Extent = Pick<SegmentRow, 'instance' | 'base' | 'end' | 'bytes' | 'erasedTo'>;

/** Seals the open segment if retention or {@link reclaimOldest} can then free its space. */
export async function sealReclaimable(log: LogView): Promise<void> {
  const { open } = log;
  if (open === undefined || !log.environment.shortage.affects(open.row.instance)) return;
  if (isReclaimable(log, { ...open.row, end: log.committed, bytes: open.stats.bytes })) await log.rollNow();
}

/** Shrinks the oldest segment to the records that must stay. Call it in a `rewrite` job. */
export async function reclaimOldest(log: LogView): Promise<void> {
  const [row] = log.rows;
  if (row?.state !== 'SEALED' || !log.environment.shortage.affects(row.instance)) return;
  if (row.end <= log.logStart || !isReclaimable(log, row)) return;
  const keptBytes = retainedBytes(log, row);
  if (keptBytes < untrimmedBytes(log, row)) {
    const start = await startOfLast(log, row, keptBytes);
    // the retention or a hold may have changed during the read
    if (retainedBytes(log, row) > keptBytes) return;
    await trimTo(log, start);
  }
  if (log.logStart <= (row.erasedTo ?? row.base)) return;
  if (canDiscard(log, row)) await discardTrimmed(log, row);
  else if (fitsReserve(log, row)) await replace(log, row, { mayUseReserve: true });
}

function canDiscard(log: LogView, { instance }: Extent): boolean {
  return log.environment.engines.get(instance)?.engine.discardTrimmed !== undefined;
}

/** After a crash, the row overstates the segment until this is repeated. */
async function discardTrimmed(log: LogView, row: SegmentRow): Promise<void> {
  const offset = Math.min(log.logStart, row.end);
  // the engine may keep some trimmed bytes, so erasure.ts must still rewrite the segment in its time
  const erasedTo = offset - 1;
  if (row.erasedTo === erasedTo || isPinned(pinsOn(log, 'rewrite'), row)) return;
  const state = await stateAt(log, row, offset);
  const { appendMaxTs: _, ...stats } = (await statsFrom(log, row, offset)).fields();
  await log.own();
  // the cached reader may be the segment's writer, whose guard takes a gap for damage
  log.environment.readers.drop(row.id);
  await log.environment.engines
    .get(row.instance)
    ?.engine.discardTrimmed?.(row.id, { offset, state, bytes: stats.bytes });
  await log.change(() => {
    const current = log.rows.find(({ id }) => id === row.id);
    return current && { puts: [{ ...current, ...stats, erasedTo }] };
  });
}

function statsFrom(log: LogView, row: SegmentRow, from: number): Promise<SegmentStats> {
  return useSegment(log, row, async (reader) => {
    const stats = new SegmentStats(log.topic.internal);
    for await (const { header, bytes, at } of batchesOf(reader, { from, end: row.end }))
      stats.add(header, bytes, at, 0);
    return stats;
  });
}

function isReclaimable(log: LogView, extent: Extent): boolean {
  if (extent.bytes === 0 || extent.end > log.lastStable) return false;
  return canDiscard(log, extent) ? keptBytesOf(log, extent) <= extent.bytes * MAX_KEPT_SHARE : fitsReserve(log, extent);
}

function fitsReserve(log: LogView, extent: Extent): boolean {
  return keptBytesOf(log, extent) <= Math.min(MAX_KEPT_BYTES, extent.bytes / 2);
}

function keptBytesOf(log: LogView, extent: Extent): number {
  return Math.min(untrimmedBytes(log, extent), retainedBytes(log, extent));
}

/** An estimate that assumes records of equal size. The engine refuses a copy that does not fit. */
function untrimmedBytes({ logStart }: LogView, { base, end, bytes, erasedTo = base }: Extent): number {
  return bytes * Math.min(1, (end - logStart) / (end - erasedTo));
}

/** How many of the segment's bytes `retention.bytes` covers. */
function retainedBytes(log: LogView, { end, bytes }: Extent): number {
  const retention = log.origin.retention(log.topic);
  if (retention.bytes < 0 || pinnedFrom(pinsOn(log, 'expire')) < end) return bytes;
  const openBytes = log.open !== undefined && log.open.row.base >= end ? log.open.stats.bytes : 0;
  return retention.bytes - log.rows.reduce((sum, row) => sum + (row.base >= end ? row.bytes : 0), openBytes);
}

/** The highest offset from which the segment has at least `bytes`. */
function startOfLast(log: LogView, row: SegmentRow, bytes: number): Promise<number> {
  return useSegment(log, row, async (reader) => {
    let leftBytes = canDiscard(log, row) ? (await statsFrom(log, row, row.base)).bytes : row.bytes;
    for await (const { header } of batchesOf(reader, { from: row.base, end: row.end })) {
      leftBytes -= header.bytes;
      if (leftBytes < bytes) return header.baseOffset;
    }
    return row.base;
  });
}
