import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { decompressLz4 } from '@robustmq/core/internal/batch';
import { RocketError } from '../errors.ts';
import type { OutgoingMessage } from './port.ts';

const INFLATE = { gzip: zlib.gunzip, zlib: zlib.inflate, zstd: zlib.zstdDecompress };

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
    return await promisify<Uint8Array, object, Uint8Array>(INFLATE[compression])(body, { maxOutputLength: maxBytes });
  } catch (cause) {
    if (cause instanceof RangeError) throw tooLarge(maxBytes);
    throw new RocketError('MESSAGE_INVALID', `the body is not ${compression} of up to ${maxBytes} bytes`, cause);
  }
}

export function tooLarge(maxBytes: number): RocketError {
  return new RocketError('BODY_TOO_LARGE', `the body has more than ${maxBytes} bytes, the broker's maxMessageBytes`);
}
