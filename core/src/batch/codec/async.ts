/**
 * Asynchronous compression for background work. The slow codecs run on libuv's thread pool, so they do not block the
 * event loop.
 */
import '../../runtime/node-version.ts';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import type { Codec } from '../header.ts';
import { asInflated, compress, inflateFailure, isTooLarge, MAX_DECOMPRESSED_BYTES } from './codec.ts';
import { decompressLz4Async } from './lz4.ts';
import { decompressSnappyAsync } from './snappy.ts';

/**
 * zlib collects its output in small chunks and joins them on the event loop, which doubles the memory used. Output
 * larger than this is written into a single chunk instead.
 */
const MAX_CHUNKED_OUTPUT_BYTES = 4 * 1024 * 1024;

const gzip = promisify<Uint8Array, Uint8Array>(zlib.gzip);
const zstdCompress = promisify<Uint8Array, Uint8Array>(zlib.zstdCompress);
const gunzip = promisify<Uint8Array, object, unknown>(zlib.gunzip);
const zstdDecompress = promisify<Uint8Array, object, unknown>(zlib.zstdDecompress);

/** The asynchronous version of `compress`. */
export async function compressAsync(codec: Codec, plain: Uint8Array): Promise<Uint8Array> {
  if (codec === 'gzip') return gzip(plain);
  if (codec === 'zstd') return zstdCompress(plain);
  return compress(codec, plain);
}

/** The asynchronous version of `decompress`. @throws BATCH_INVALID */
export async function decompressAsync(codec: Codec, compressed: Uint8Array, maxBytes: number): Promise<Uint8Array> {
  if (codec === 'none') return compressed;
  if (codec === 'lz4') return decompressLz4Async(compressed, maxBytes);
  if (codec === 'snappy') return decompressSnappyAsync(compressed, maxBytes);
  const run = codec === 'gzip' ? gunzip : zstdDecompress;
  let result: unknown;
  try {
    result = await run(compressed, { info: true, maxOutputLength: Math.min(maxBytes, MAX_CHUNKED_OUTPUT_BYTES) }).catch(
      (error: unknown) => {
        if (maxBytes <= MAX_CHUNKED_OUTPUT_BYTES || !isTooLarge(error)) throw error;
        const chunkSize = Math.min(maxBytes, MAX_DECOMPRESSED_BYTES) + 1;
        return run(compressed, { info: true, maxOutputLength: maxBytes, chunkSize });
      },
    );
  } catch (cause) {
    throw inflateFailure(codec, compressed, maxBytes, cause);
  }
  return asInflated(codec, compressed, result);
}
