/**
 * The five codecs of a record batch's record section. All calls are synchronous. One core processes 200 to 500 MB/s of
 * uncompressed data, so a batch of 1 MiB takes 2 to 5 ms. Code that processes many large batches belongs in a worker
 * thread.
 *
 * Decompression never returns or allocates more than `maxBytes`; larger data is rejected. A codec's own checksums are
 * verified only if its library does so, since the batch's CRC already covers the compressed bytes.
 */
import zlib from 'node:zlib';
import { StorageError } from '../../runtime/errors.ts';
import type { Codec } from '../header.ts';
import { compressLz4, decompressLz4 } from './lz4.ts';
import { compressSnappy, decompressSnappy } from './snappy.ts';

/** The maximum decompressed size of one batch. */
export const MAX_DECOMPRESSED_BYTES: number = 64 * 1024 * 1024;

export function compress(codec: Codec, plain: Uint8Array): Uint8Array {
  switch (codec) {
    case 'none':
      return plain;
    case 'gzip':
      return zlib.gzipSync(plain);
    case 'snappy':
      return compressSnappy(plain);
    case 'lz4':
      return compressLz4(plain);
    case 'zstd':
      return zlib.zstdCompressSync(plain);
  }
}

/** @throws BATCH_INVALID if the data is not valid for the codec, or decompresses to more than `maxBytes`. */
export function decompress(
  codec: Codec,
  compressed: Uint8Array,
  maxBytes: number = MAX_DECOMPRESSED_BYTES,
): Uint8Array {
  switch (codec) {
    case 'none':
      return compressed;
    case 'snappy':
      return decompressSnappy(compressed, maxBytes);
    case 'lz4':
      return decompressLz4(compressed, maxBytes);
    case 'gzip':
    case 'zstd':
      return inflate(codec, compressed, maxBytes);
  }
}

/** zlib writes its output in chunks of `chunkSize`, and joins them if there are several. @throws BATCH_INVALID */
export function inflate(
  codec: 'gzip' | 'zstd',
  compressed: Uint8Array,
  maxBytes: number,
  chunkSize: number = zlib.constants.Z_DEFAULT_CHUNK,
): Uint8Array {
  const run = codec === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync;
  const options = { info: true, maxOutputLength: maxBytes, chunkSize };
  let result: unknown;
  try {
    result = run(compressed, options);
  } catch (cause) {
    throw inflateFailure(codec, compressed, maxBytes, cause);
  }
  return asInflated(codec, compressed, result);
}

export function inflateFailure(codec: Codec, compressed: Uint8Array, maxBytes: number, cause: unknown): StorageError {
  const what = isTooLarge(cause) ? `hold more than ${maxBytes} bytes` : 'are damaged or cut off';
  return new StorageError('BATCH_INVALID', `${compressed.length} bytes of ${codec} ${what}`, { cause });
}

export function isTooLarge(zlibError: unknown): boolean {
  return (zlibError as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'; // zlib throws only errors of this type
}

/** @throws BATCH_INVALID */
export function asInflated(codec: Codec, compressed: Uint8Array, result: unknown): Uint8Array {
  // with `info`, zlib also returns the stream, which reports how much input it consumed; Node's types omit this
  const { buffer, engine } = result as { buffer: Uint8Array; engine: { bytesWritten: number } };
  if (engine.bytesWritten !== compressed.length)
    throw new StorageError('BATCH_INVALID', `the ${codec} data ends before the batch does`);
  return buffer;
}
