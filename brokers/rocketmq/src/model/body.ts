import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { decompressLz4 } from '@robustmq/core/internal/batch';
import { RocketError } from '../errors.ts';
import type { OutgoingMessage } from './port.ts';

const INFLATE = { gzip: promisify(zlib.gunzip), zlib: promisify(zlib.inflate), zstd: promisify(zlib.zstdDecompress) };
const INFLATE_NOW = { gzip: zlib.gunzipSync, zlib: zlib.inflateSync, zstd: zlib.zstdDecompressSync };
/** This much takes about a millisecond. The thread pool would cost more, and later sends would wait for it. */
const MAX_INLINE_BYTES = 256 * 1024;

/**
 * Decompresses a body, so that other protocols and schema checks see what the application sent.
 * @throws BODY_TOO_LARGE, MESSAGE_INVALID
 */
export async function decompressBody(
  body: Uint8Array,
  compression: NonNullable<OutgoingMessage['compression']>,
  maxBytes: number,
): Promise<Uint8Array> {
  try {
    if (compression === 'lz4') return decompressLz4(body, maxBytes);
    const options = { maxOutputLength: maxBytes, chunkSize: MAX_INLINE_BYTES };
    return inflateIfSmall(body, compression, maxBytes) ?? (await INFLATE[compression](body, options));
  } catch (cause) {
    if (cause instanceof RangeError) throw tooLarge(maxBytes);
    throw new RocketError('MESSAGE_INVALID', `the body is not ${compression} of up to ${maxBytes} bytes`, cause);
  }
}

function inflateIfSmall(body: Uint8Array, compression: keyof typeof INFLATE, maxBytes: number): Uint8Array | undefined {
  if (body.length > MAX_INLINE_BYTES) return undefined;
  try {
    return INFLATE_NOW[compression](body, { maxOutputLength: Math.min(maxBytes, MAX_INLINE_BYTES) });
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

export function tooLarge(maxBytes: number): RocketError {
  return new RocketError('BODY_TOO_LARGE', `the body has more than ${maxBytes} bytes, the broker's maxMessageBytes`);
}
