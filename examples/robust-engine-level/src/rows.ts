import { crc32 } from 'node:zlib';
import { BATCH_HEADER_BYTES, StorageError } from '@robustmq/core';

/**
 * The rows of the database. Numbers are big-endian, so that keys sort numerically.
 *
 *     m                              the medium: one row
 *     s id                           the visible state of a segment
 *     x key:8                        core's state of the segment
 *     b key:8 next:8 prev:8 crc:4    an unmodified batch. `next` comes first, so that the first row past an
 *                                    offset contains it. `prev` is the previous row's end, to detect gaps.
 *     t key:8 time:8                 the first batch with a later time than all before it: {@link TimeRow}
 *     d key:8                        marks this key's batches and times for deletion: a deleted segment, or
 *                                    a copy that is not published yet
 *
 * A `key` is never reused, so rows of a deleted segment cannot be mistaken for part of a later one.
 */
export const FORMAT = 1;

export interface MediumRow {
  readonly format: number;
  readonly incarnation: string;
  /** The number of commits so far. The proof file records the minimum that must be present. */
  readonly commits: number;
  /** The next key to allocate. */
  readonly nextKey: number;
  /** A digest of all segment rows, which detects a missing or stale row. */
  readonly digest: number;
}

export interface SegmentRow {
  readonly id: string;
  readonly key: number;
  readonly base: number;
  readonly end: number;
  /** The end of the last batch; below `end` if a hole follows. */
  readonly last: number;
  readonly epoch: number;
  readonly sealed: boolean;
  /** Set for an ingested segment. */
  readonly uid?: string;
  readonly bytes: number;
  readonly crc: number;
  readonly stateCrc: number;
  /** The largest timestamp of all batches, if there are any. */
  readonly maxTime?: number;
}

export interface TimeRow {
  readonly base: number;
  /** The time of the previous row, if there is one. */
  readonly before?: number;
}

export const MEDIUM_KEY: Buffer = Buffer.from('m');

export function segmentKey(id: string): Buffer {
  return Buffer.from(`s${id}`);
}

export function stateKey(key: number): Buffer {
  return keyOf('x', key);
}

export function deletionMarkerKey(key: number): Buffer {
  return keyOf('d', key);
}

export function keyOfDeletionMarker(row: Uint8Array): number {
  return Number(Buffer.from(row).readBigUInt64BE(1));
}

/** Returns the range of the rows of one kind, for one key or for all keys. */
export function rangeOf(kind: 'b' | 't' | 'd' | 's', key?: number): { readonly gte: Buffer; readonly lt: Buffer } {
  if (key === undefined) return { gte: Buffer.from(kind), lt: Buffer.from([kind.charCodeAt(0) + 1]) };
  return { gte: keyOf(kind, key), lt: keyOf(kind, key + 1) };
}

const BATCH_KEY_BYTES = 29;

/** Returns a bound that sorts just before the first row that ends after `offset`. */
export function batchBound(key: number, offset: number): Buffer {
  return keyOf('b', key, offset + 1);
}

export function batchKey(key: number, next: number, prev: number, batch: Uint8Array, at: number): Buffer {
  const row = Buffer.allocUnsafe(BATCH_KEY_BYTES);
  row[0] = 'b'.charCodeAt(0);
  row.writeBigUInt64BE(BigInt(key), 1);
  row.writeBigUInt64BE(BigInt(next), 9);
  row.writeBigUInt64BE(BigInt(prev), 17);
  row.writeUInt32BE(batchCrc(row, batch, at), 25);
  return row;
}

/**
 * Verifies the row key and the batch header, and returns the key's fields. The rest of the batch is covered by the CRC
 * in its header.
 */
export function checkedBatch(row: Buffer, batch: Uint8Array): { readonly next: number; readonly prev: number } {
  if (
    row.length !== BATCH_KEY_BYTES ||
    batch.length < BATCH_HEADER_BYTES ||
    row.readUInt32BE(25) !== batchCrc(row, batch, 0)
  )
    throw damagedError('a batch');
  return { next: Number(row.readBigUInt64BE(9)), prev: Number(row.readBigUInt64BE(17)) };
}

export function timeKey(key: number, time: number): Buffer {
  // clients may send any int64, and negative times must sort before positive ones
  const clamped = time >= 2 ** 63 ? 2n ** 63n - 1n : BigInt(Math.trunc(Math.max(time, -(2 ** 63))));
  const row = Buffer.allocUnsafe(17);
  row[0] = 't'.charCodeAt(0);
  row.writeBigUInt64BE(BigInt(key), 1);
  row.writeBigUInt64BE(clamped + 2n ** 63n, 9);
  return row;
}

/**
 * Encodes a row as a checksum followed by JSON. The checksum includes the key, so a row stored under the wrong key is
 * invalid.
 */
export function encodeRow(key: Uint8Array, row: MediumRow | SegmentRow | TimeRow): Buffer {
  const json = Buffer.from(JSON.stringify(row));
  const bytes = Buffer.allocUnsafe(4 + json.length);
  bytes.writeUInt32BE(crc32(json, crc32(key)));
  json.copy(bytes, 4);
  return bytes;
}

export function decodeRow<Row extends MediumRow | SegmentRow | TimeRow>(key: Uint8Array, bytes: Buffer): Row {
  if (bytes.length < 4 || crc32(bytes.subarray(4), crc32(key)) !== bytes.readUInt32BE(0))
    throw damagedError(`the row ${Buffer.from(key).toString('latin1')}`);
  // the checksum shows that this engine wrote it, and the key determines its kind
  return JSON.parse(bytes.toString('utf8', 4)) as Row;
}

/** A row's contribution to the overall digest. It is added and removed with XOR. */
export function rowChecksum(encoded: Buffer): number {
  return encoded.readUInt32BE(0);
}

export function damagedError(what: string): StorageError {
  return new StorageError('CORRUPT', `${what} is damaged or missing`, { hint: 'Restore the directory from a copy' });
}

function keyOf(kind: string, ...numbers: readonly number[]): Buffer {
  const row = Buffer.allocUnsafe(1 + 8 * numbers.length);
  row[0] = kind.charCodeAt(0);
  numbers.forEach((number, i) => {
    row.writeBigUInt64BE(BigInt(number), 1 + 8 * i);
  });
  return row;
}

function batchCrc(row: Buffer, batch: Uint8Array, at: number): number {
  return crc32(batch.subarray(at, at + BATCH_HEADER_BYTES), crc32(row.subarray(0, 25)));
}
