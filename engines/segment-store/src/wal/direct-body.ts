/**
 * Body of a `direct` entry, which commits batches that are already synced in the segment's file. Little-endian:
 *
 *     count u32, then the first 43 bytes of each of the `count` batches, then the bytes in the last, partial sector
 *
 * The batch prefixes let replay rebuild the index without reading the file. The next append rewrites the last sector,
 * so the file must not hold the only copy of those bytes.
 */
import { batchBytesAt, nextOffsetAt } from '../segment/batch-fields.ts';
import { SECTOR_BYTES } from './frames.ts';

/** Covers a batch's offsets, length and largest timestamp. */
const PREFIX_BYTES = 43;

export interface DirectBody {
  readonly prefixes: readonly Buffer[];
  /** The last offset plus one. */
  readonly next: number;
  /** Total size of the batches. */
  readonly bytes: number;
  /** How many of those bytes are repeated at the end of the body. */
  readonly repeatedBytes: number;
}

/** @param fileEnd the position in the segment's file at which the batches end. They must span at least one sector. */
export function encodeDirectBody(batches: readonly Uint8Array[], fileEnd: number): Buffer {
  const prefixesEnd = 4 + batches.length * PREFIX_BYTES;
  const body = Buffer.allocUnsafe(prefixesEnd + (fileEnd % SECTOR_BYTES));
  body.writeUInt32LE(batches.length, 0);
  for (const [index, batch] of batches.entries()) body.set(batch.subarray(0, PREFIX_BYTES), 4 + index * PREFIX_BYTES);
  let end = body.length;
  for (const batch of batches.toReversed()) {
    if (end === prefixesEnd) break;
    const length = Math.min(batch.length, end - prefixesEnd);
    end -= length;
    body.set(batch.subarray(batch.length - length), end);
  }
  return body;
}

export function decodeDirectBody(body: Buffer): DirectBody {
  const prefixesEnd = 4 + body.readUInt32LE(0) * PREFIX_BYTES;
  const prefixes: Buffer[] = [];
  let next = 0;
  let bytes = 0;
  for (let at = 4; at < prefixesEnd; at += PREFIX_BYTES) {
    prefixes.push(body.subarray(at, at + PREFIX_BYTES));
    next = nextOffsetAt(body, at);
    bytes += batchBytesAt(body, at);
  }
  return { prefixes, next, bytes, repeatedBytes: body.length - prefixesEnd };
}
