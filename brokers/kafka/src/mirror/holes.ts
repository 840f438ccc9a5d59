/** Offsets that a source's log lacks. In Redpanda, each transaction begins with one that no fetch returns. */
import { nextOffset, readHeader, type Shard } from '@robustmq/core';
import { isTransactional, patchMaxTimestamp, writeCrc } from '@robustmq/core/internal/batch';
import { skipMarker } from '../fetch/skip-marker.ts';
import type { Fetched } from './fetcher.ts';

/** In one response, beyond one for each transactional batch: a transaction's first batch may be in a later one. */
const MAX_EXTRA_FILLERS = 64;

/** Whether a hole at `offset` in the log of another product may have held a transaction marker. */
export function mayHideMarker({ topic }: Shard, offset: number, { damage, lastStableOffset }: Fetched): boolean {
  // compaction removes markers, but never passes an open transaction
  return damage !== undefined || (topic.mirror?.settings.cleanup !== 'delete' && offset < lastStableOffset);
}

/**
 * Fills the holes of a transactional log with markers that readers ignore. Engines append only consecutive offsets, so
 * each response with a hole would otherwise become a segment.
 */
export class HoleFiller {
  /** Some old clients deliver markers as records, so a log without any gets none. */
  #hasTransactions = false;

  /** Changes nothing unless a few markers leave no hole between `from` and `end`. */
  fill(batches: readonly Uint8Array[], from: number, end: number): readonly Uint8Array[] {
    const filled: Uint8Array[] = [];
    const headers = batches.map((batch) => readHeader(batch));
    const transactional = headers.filter(isTransactional).length;
    const missing = headers.reduce((left, { recordCount }) => left - recordCount, end - from);
    this.#hasTransactions ||= transactional > 0;
    if (!this.#hasTransactions || missing <= 0 || missing > transactional + MAX_EXTRA_FILLERS) return batches;
    let next = from;
    for (const batch of batches) {
      const header = readHeader(batch);
      while (next < header.baseOffset) filled.push(fillerAt(next++, header.maxTimestamp));
      filled.push(batch);
      next = nextOffset(header);
    }
    return filled.length - batches.length === missing ? filled : batches;
  }
}

/** Retention dates a copy by its header, so the marker must be as old as its neighbor. */
function fillerAt(offset: number, timestamp: number): Uint8Array {
  const marker = skipMarker(offset + 1);
  patchMaxTimestamp(marker, timestamp, false);
  writeCrc(marker);
  return marker;
}
