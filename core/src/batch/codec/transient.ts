import { free } from '../../runtime/free.ts';
import type { Codec } from '../header.ts';
import { decompress, inflate } from './codec.ts';
import { decompressLz4Into } from './lz4.ts';

/** Holds the records of a batch of the usual maximum size, with room to spare. */
const REUSED_BYTES = 1024 * 1024 + 1024;

let lz4Output: Uint8Array | undefined;
let inflated: Uint8Array | undefined;

/**
 * Decompresses strictly, into memory that is valid only until the next call. Reused memory causes no page faults and no
 * garbage collection, which together can cost as much as the decompression.
 * @throws BATCH_INVALID
 */
export function decompressTransiently(codec: Codec, compressed: Uint8Array, maxBytes: number): Uint8Array {
  if (codec === 'none' || codec === 'snappy') return decompress(codec, compressed, maxBytes);
  if (codec === 'lz4') {
    lz4Output ??= Buffer.allocUnsafeSlow(REUSED_BYTES);
    return decompressLz4Into(lz4Output, compressed, maxBytes);
  }
  // zlib accepts no output buffer, but the allocator gives it the memory that was freed last
  if (inflated !== undefined) free(inflated);
  inflated = undefined;
  const plain = inflate(codec, compressed, maxBytes, REUSED_BYTES);
  // a smaller buffer might be Node's shared pool
  if (plain.buffer.byteLength >= REUSED_BYTES) inflated = plain;
  return plain;
}
