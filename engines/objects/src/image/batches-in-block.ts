import { type BatchHeader, nextOffset, readHeader } from '@robustmq/core';
import { BATCH_HEADER_BYTES } from '@robustmq/core/internal/batch';
import type { Placement } from './format.ts';
import { corruptImageError } from './image-error.ts';

/** A batch and its position in the given bytes. */
export interface FoundBatch {
  readonly at: number;
  readonly header: BatchHeader;
}

/**
 * Returns the first batch in [from, to) for which `matches` is true. The bytes have passed their CRC check, so an
 * invalid batch was already invalid when it was stored.
 */
export function findBatch(
  place: Placement,
  bytes: Uint8Array,
  from: number,
  to: number,
  matches: (header: BatchHeader) => boolean,
): FoundBatch | undefined {
  for (let at = from; at < to;) {
    const header = to - at < BATCH_HEADER_BYTES ? undefined : readHeader(bytes, at);
    if (header === undefined || header.bytes < BATCH_HEADER_BYTES || at + header.bytes > to)
      throw corruptImageError(place, 'it was stored with bytes that are not a batch');
    if (matches(header)) return { at, header };
    at += header.bytes;
  }
  return undefined;
}

/**
 * Returns the end of the last batch in [from, to) that ends at or before `limit`. The first batch is always included.
 */
export function batchesUpTo(
  place: Placement,
  bytes: Uint8Array,
  from: number,
  to: number,
  limit: number,
): { readonly end: number; readonly next: number } {
  let end = from;
  let next = 0;
  findBatch(place, bytes, from, to, (header) => {
    if (end > from && end + header.bytes > limit) return true;
    end += header.bytes;
    next = nextOffset(header);
    return false;
  });
  return { end, next };
}
