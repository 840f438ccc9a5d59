import { forEachBatch, nextOffset, type SegmentRead } from '@robustmq/core';
import { checkBatch, int32At, int64At } from '@robustmq/core/internal/batch';

/** Base offset of a batch. Read directly, to avoid allocating a header object per batch. */
export function baseOf(batch: Uint8Array): number {
  return int64At(batch, 0);
}

/** The batch's last offset plus one. */
export function nextOf(batch: Uint8Array): number {
  return int64At(batch, 0) + int32At(batch, 23) + 1;
}

/** Splits concatenated batches and verifies the CRC of each. @throws BATCH_INVALID */
export function splitBatches(bytes: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = [];
  forEachBatch(bytes, (header, at) => void batches.push(bytes.subarray(at, at + header.bytes)), checkBatch);
  return batches;
}

/** Keeps only the batches that start below `to`. Later ones may be unacknowledged. */
export function batchesBelow(read: SegmentRead, to: number): SegmentRead {
  if (read.next <= to) return read;
  let length = 0;
  let next = to;
  forEachBatch(read.bytes, (header, at) => {
    if (header.baseOffset >= to) return;
    length = at + header.bytes;
    next = nextOffset(header);
  });
  return { bytes: read.bytes.subarray(0, length), next };
}
