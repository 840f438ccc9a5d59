import { crc32c } from '@node-rs/crc32';
import { StorageError } from '../runtime/errors.ts';
import { crc32cSmall } from './crc32c.ts';
import {
  BATCH_HEADER_BYTES,
  BATCH_LOG_OVERHEAD,
  BATCH_MAGIC,
  type BatchHeader,
  CODECS,
  CRC_FROM,
  peekHeader,
  readHeader,
  viewOf,
} from './header.ts';

/** The highest allowed offset, chosen so that `base + recordCount` stays a safe integer. */
export const MAX_OFFSET: number = Number.MAX_SAFE_INTEGER - 2 ** 31;
/** From this size on, a faster CRC outweighs the cost of a call into native code. */
const NATIVE_CRC_BYTES = 320;

/**
 * The header of the batch that begins at `at`, with shape and CRC checked; records are not decoded.
 * @throws BATCH_INVALID
 */
export function checkBatch(bytes: Uint8Array, at = 0): BatchHeader {
  return checkCrc(bytes, at, checkShape(bytes, at));
}

/** @returns the header. @throws BATCH_INVALID */
export function checkCrc(bytes: Uint8Array, at: number, header: BatchHeader): BatchHeader {
  const actual = crcOf(bytes, at, header.bytes);
  if (actual !== header.crc) throw invalid(`CRC is ${hex(actual)}, the header says ${hex(header.crc)}`, at);
  return header;
}

/** Computes the CRC of the batch of `size` bytes at `at`. */
export function crcOf(bytes: Uint8Array, at: number, size: number): number {
  return size < NATIVE_CRC_BYTES
    ? crc32cSmall(bytes, at + CRC_FROM, at + size)
    : crc32c(bytes.subarray(at + CRC_FROM, at + size)) >>> 0;
}

/** As {@link checkBatch} without the CRC. */
export function checkShape(bytes: Uint8Array, at = 0): BatchHeader {
  return checkedHeader(bytes, at, readHeader(bytes, at));
}

/** As {@link checkShape}, with the reused result of {@link peekHeader}. */
export function peekShape(bytes: Uint8Array, at = 0): BatchHeader {
  return checkedHeader(bytes, at, peekHeader(bytes, at));
}

function checkedHeader(bytes: Uint8Array, at: number, header: BatchHeader): BatchHeader {
  if (bytes.length - at < BATCH_HEADER_BYTES)
    throw invalid(`${bytes.length - at} bytes are too few for a batch header`, at);
  const magic = bytes[at + 16];
  if (magic !== BATCH_MAGIC) throw invalid(`magic is ${magic}, only version 2 batches are supported`, at);
  if (header.bytes < BATCH_HEADER_BYTES || header.bytes > bytes.length - at)
    throw invalid(
      `batch length is ${header.bytes - BATCH_LOG_OVERHEAD}, but ${bytes.length - at} bytes are available`,
      at,
    );
  if (header.recordCount < 0 || header.lastOffsetDelta < 0 || header.lastOffsetDelta < header.recordCount - 1)
    throw invalid(`${header.recordCount} records but a last offset delta of ${header.lastOffsetDelta}`, at);
  // 64-bit values that a number can't hold exactly are not realistic timestamps or ids, and would not survive a round
  // trip through a Meta row
  const { baseTimestamp, maxTimestamp, producerId } = header;
  if (!Number.isSafeInteger(baseTimestamp) || !Number.isSafeInteger(maxTimestamp))
    throw invalid(`timestamps of about ${baseTimestamp} and ${maxTimestamp} are out of range`, at);
  if (!Number.isSafeInteger(producerId)) throw invalid(`producer id of about ${producerId} is out of range`, at);
  if (CODECS[header.attributes & 0x7] === undefined)
    throw invalid(`codec ${header.attributes & 0x7} does not exist`, at);
  return header;
}

/**
 * Calls `visit` with the header of each batch in `bytes`, which must contain whole, consecutive batches.
 * @throws BATCH_INVALID
 */
export function forEachBatch(
  bytes: Uint8Array,
  visit: (header: BatchHeader, at: number) => void,
  check: (bytes: Uint8Array, at: number) => BatchHeader = checkShape,
): void {
  for (let at = 0; at < bytes.length;) {
    const header = check(bytes, at);
    visit(header, at);
    at += header.bytes;
  }
}

/** Adds a batch header to a segment's digest, which is the CRC32C of its batch headers in order. Start with `crc` 0. */
export function headerDigest(crc: number, bytes: Uint8Array, at = 0): number {
  return crc32cSmall(bytes, at, at + BATCH_HEADER_BYTES, crc);
}

/** Writes the CRC into the one batch in `batch`. */
export function writeCrc(batch: Uint8Array): void {
  viewOf(batch).setUint32(17, crc32c(batch.subarray(CRC_FROM)) >>> 0);
}

function invalid(what: string, at: number): StorageError {
  return new StorageError('BATCH_INVALID', at === 0 ? what : `${what}, at byte ${at}`);
}

function hex(value: number): string {
  return `0x${value.toString(16).padStart(8, '0')}`;
}
