/**
 * Frees the space of a segment that is mostly trimmed or beyond `retention.bytes`. Retention deletes only whole sealed
 * segments, and on a full disk no append will ever complete the open one or push the oldest one out.
 */

import { appliedRetention } from '../mirror/settings.ts';
import type { SegmentRow } from './chain.ts';
import { replace } from './erasure.ts';
import type { LogView } from './log-view.ts';
import { useSegment } from './reading.ts';
import { batchesOf } from './recovery.ts';
import { heldFrom, trimTo } from './retention.ts';

/** The records that stay are copied into the engine's reserve, which consumer state needs too. */
const MAX_KEPT_BYTES = 8 * 1024 * 1024;

type Extent = Pick<SegmentRow, 'instance' | 'base' | 'end' | 'bytes' | 'erasedTo'>;

/** Seals the open segment if retention or {@link reclaimOldest} can then free its space. */
export async function sealReclaimable(log: LogView): Promise<void> {
  const { open } = log;
  if (open === undefined || !log.environment.shortage.affects(open.row.instance)) return;
  if (isReclaimable(log, { ...open.row, end: log.committed, bytes: open.stats.bytes })) await log.rollNow();
}

/** Replaces the oldest segment with a copy of the records that must stay. Call it in a `rewrite` job. */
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
  if (log.logStart > (row.erasedTo ?? row.base)) await replace(log, row, { mayUseReserve: true });
}

function isReclaimable(log: LogView, extent: Extent): boolean {
  if (extent.bytes === 0 || extent.end > log.lastStable) return false;
  const keptBytes = Math.min(untrimmedBytes(log, extent), retainedBytes(log, extent));
  return keptBytes <= Math.min(MAX_KEPT_BYTES, extent.bytes / 2);
}

/** An estimate that assumes records of equal size. The engine refuses a copy that does not fit. */
function untrimmedBytes({ logStart }: LogView, { base, end, bytes, erasedTo = base }: Extent): number {
  return bytes * Math.min(1, (end - logStart) / (end - erasedTo));
}

/** How many of the segment's bytes `retention.bytes` covers. */
function retainedBytes(log: LogView, { end, bytes }: Extent): number {
  const retention = appliedRetention(log.topic);
  const isKept = log.environment.pause.isRetentionPaused || heldFrom(log) < end;
  if (isKept || retention.bytes < 0) return bytes;
  const openBytes = log.open !== undefined && log.open.row.base >= end ? log.open.stats.bytes : 0;
  return retention.bytes - log.rows.reduce((sum, row) => sum + (row.base >= end ? row.bytes : 0), openBytes);
}

/** The highest offset from which the segment has at least `bytes`. */
function startOfLast(log: LogView, row: SegmentRow, bytes: number): Promise<number> {
  return useSegment(log, row, async (reader) => {
    let leftBytes = row.bytes;
    for await (const { header } of batchesOf(reader, { from: row.base, end: row.end })) {
      leftBytes -= header.bytes;
      if (leftBytes < bytes) return header.baseOffset;
    }
    return row.base;
  });
}
