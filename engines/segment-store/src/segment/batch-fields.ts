/**
 * Reads single fields of a record batch without allocating an object per batch. Core's `batch/header.ts` has the
 * layout.
 */

import { int32At, int64At } from '@robustmq/core/internal/batch';

export function baseOffsetAt(bytes: Uint8Array, at: number): number {
  return int64At(bytes, at);
}

/** Size of the whole batch. */
export function batchBytesAt(bytes: Uint8Array, at: number): number {
  return int32At(bytes, at + 8) + 12;
}

/** One past the last offset of the batch. */
export function nextOffsetAt(bytes: Uint8Array, at: number): number {
  return int64At(bytes, at) + int32At(bytes, at + 23) + 1;
}

/** Splits the concatenated batches of one append. `next` is the last offset plus one. */
export function splitBatches(bytes: Buffer): { readonly batches: readonly Buffer[]; readonly next: number } {
  const batches: Buffer[] = [];
  let next = 0;
  for (let at = 0; at < bytes.length;) {
    const size = batchBytesAt(bytes, at);
    next = nextOffsetAt(bytes, at);
    batches.push(bytes.subarray(at, at + size));
    at += size;
  }
  return { batches, next };
}

export function maxTimestampAt(bytes: Uint8Array, at: number): number {
  return int64At(bytes, at + 35);
}
