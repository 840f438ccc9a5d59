import { crc32 } from 'node:zlib';
import { StorageError } from '@robustmq/core';
import { BATCH_HEADER_BYTES } from '@robustmq/core/internal/batch';

/**
 * The rows of the store. Numbers are big-endian, so that keys sort numerically.
 *
 *     m                              the medium: one row
 *     s id                           the visible state of a segment
 *     x key:8                        core's state of the segment
 *     b key:8 next:8 prev:8 crc:4    a chunk of unmodified batches. `next` comes first, so that the first row past
 *                                    an offset contains it. `prev` is the previous row's end, to detect gaps.
 *     b ... crc:4 index:4 count:4    a part of a chunk that is larger than the store's values
 *     b key:8 0:8 index:8            a further part of such a state, which is removed with the chunks
 *     t key:8 time:8                 a sparse index of the largest timestamp so far: {@link TimeRow}
 *     d key:8                        a deleted segment, or a copy that is not published yet: {@link MarkerRow}
 *     h lane                         in a shared store, the key on which a lane's batches are conditional
 *     l incarnation name             in a shared store, the generation and the claim of its lease
 *     q, r, r unit:8 index:8         whether the store has had a reserve, its size, and its filler: see reserve.ts
 *
 * A `key` is never reused, so rows of a deleted segment cannot be mistaken for part of a later one.
 * Format 1 is a subset, with one batch per chunk, a dense time index and empty markers.
 * Format 2 is a subset too, without parts. Each commit writes the current format.
 */
export const FORMAT = 3;

export interface MediumRow {
  readonly format: number;
  readonly incarnation: string;
  /** The number of commits so far. The store's witness records the minimum that must be present. */
  readonly commits: number;
  /** The next key to allocate. */
  readonly nextKey: number;
  /** A digest of all segment rows, which detects a missing or stale row. Not kept in a shared store. */
  readonly digest: number;
  /** The most data that the store has held. Not kept in a shared store. */
  readonly peakBytes?: number;
}

/** Describes the batches that are stored under one key. */
export interface Contents {
  readonly key: number;
  /** The end of the last batch; below the segment's end if a hole follows. */
  readonly last: number;
  readonly bytes: number;
  readonly crc: number;
  /** The largest timestamp of all batches, if there are any. */
  readonly maxTime?: number | undefined;
  /** The time row that is not written yet, and the value of `bytes` at its base. */
  readonly unindexed?: (TimeRow & { readonly position: number }) | undefined;
  /** The number of rows with chunks or their parts, and the largest value among them. */
  readonly chunks?: number;
  readonly maxChunkBytes?: number;
}

export interface SegmentRow extends Contents {
  readonly id: string;
  readonly base: number;
  readonly end: number;
  readonly epoch: number;
  readonly sealed: boolean;
  /** The node that created the segment for appends. */
  readonly node?: number;
  /** Set for an ingested segment. */
  readonly uid?: string;
  readonly stateCrc: number;
  /** Set if the state has more than one row. */
  readonly stateParts?: number;
  /** The batches below `offset` are gone, and another state begins at the part `firstPart`. */
  readonly trimmed?: Pick<SegmentRow, 'stateCrc' | 'stateParts'> & {
    readonly offset: number;
    readonly firstPart: number;
  };
}

export interface TimeRow {
  /** The first batch with a later time than `before`. */
  readonly base: number;
  /** The time of the previous row, if there is one. */
  readonly before?: number | undefined;
}

export interface MarkerRow {
  /** Set while the rows may still be published. Otherwise any node may remove them. */
  readonly copy?: { readonly node: number; readonly attempt: string };
  readonly maxChunkBytes?: number | undefined;
}

type Row = MediumRow | SegmentRow | TimeRow | MarkerRow;

export const MAX_PAGE_BYTES: number = 32 * 1024 * 1024;
export const MAX_PAGE_ROWS = 1024;
/** The largest batch that a topic accepts by default. */
export const DEFAULT_MAX_BATCH_BYTES = 8_454_144;

/** How many chunks one `range` call may ask for. */
export function chunksPerPage(maxChunkBytes: number = DEFAULT_MAX_BATCH_BYTES): number {
  return Math.min(MAX_PAGE_ROWS, Math.ceil(MAX_PAGE_BYTES / maxChunkBytes));
}

/** The smallest key above `key`. */
export function keyAfter(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.alloc(1)]);
}

export function decodeMarker(key: Buffer, value: Buffer): MarkerRow {
  return value.length === 0 ? {} : decodeRow<MarkerRow>(key, value);
}

export const MEDIUM_KEY: Buffer = Buffer.from('m');

export function segmentKey(id: string): Buffer {
  return Buffer.from(`s${id}`);
}

export function stateKey(key: number, part = 0): Buffer {
  return part === 0 ? keyOf('x', key) : keyOf('b', key, 0, part);
}

export const RESERVE_USED_KEY: Buffer = Buffer.from('q');
export const RESERVE_SIZE_KEY: Buffer = Buffer.from('r');

export function reserveKey(unit: number, index: number): Buffer {
  return keyOf('r', unit, index);
}

export function leaseKey(incarnation: string, name: string): Buffer {
  return Buffer.from(`l${incarnation} ${name}`);
}

export function markerKey(key: number): Buffer {
  return keyOf('d', key);
}

export function keyOfMarker(row: Uint8Array): number {
  return Number(Buffer.from(row).readBigUInt64BE(1));
}

/** Returns the range of the rows of one kind, for one key or for all keys. */
export function rangeOf(
  kind: 'b' | 't' | 'd' | 's' | 'r',
  key?: number,
): { readonly gte: Buffer; readonly lt: Buffer } {
  if (key === undefined) return { gte: Buffer.from(kind), lt: Buffer.from([kind.charCodeAt(0) + 1]) };
  return { gte: keyOf(kind, key), lt: keyOf(kind, key + 1) };
}

const CHUNK_KEY_BYTES = 29;

/** Returns a bound that sorts just before the first row that ends after `offset`. */
export function chunkBound(key: number, offset: number): Buffer {
  return keyOf('b', key, offset + 1);
}

export function chunkKey(key: number, next: number, prev: number, chunk: Buffer): Buffer {
  const row = Buffer.allocUnsafe(CHUNK_KEY_BYTES);
  row[0] = 'b'.charCodeAt(0);
  row.writeBigUInt64BE(BigInt(key), 1);
  row.writeBigUInt64BE(BigInt(next), 9);
  row.writeBigUInt64BE(BigInt(prev), 17);
  row.writeUInt32BE(chunkCrc(row, chunk), 25);
  return row;
}

export function partKey(chunk: Buffer, index: number, count: number): Buffer {
  if (count === 1) return chunk;
  const row = Buffer.concat([chunk], CHUNK_KEY_BYTES + 8);
  row.writeUInt32BE(index, CHUNK_KEY_BYTES);
  row.writeUInt32BE(count, CHUNK_KEY_BYTES + 4);
  return row;
}

export function parsePartKey(row: Buffer): { readonly chunk: Buffer; readonly index: number; readonly count: number } {
  if (row.length !== CHUNK_KEY_BYTES + 8) return { chunk: row, index: 0, count: 1 };
  return {
    chunk: row.subarray(0, CHUNK_KEY_BYTES),
    index: row.readUInt32BE(CHUNK_KEY_BYTES),
    count: row.readUInt32BE(CHUNK_KEY_BYTES + 4),
  };
}

/**
 * Verifies the row key and the batch headers, and returns the key's fields. The rest of a batch is covered by the CRC
 * in its header.
 */
export function checkedChunk(row: Buffer, chunk: Buffer): { readonly next: number; readonly prev: number } {
  if (
    row.length !== CHUNK_KEY_BYTES ||
    chunk.length < BATCH_HEADER_BYTES ||
    row.readUInt32BE(25) !== chunkCrc(row, chunk)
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
export function encodeRow(key: Uint8Array, row: Row): Buffer {
  const json = Buffer.from(JSON.stringify(row));
  const bytes = Buffer.allocUnsafe(4 + json.length);
  bytes.writeUInt32BE(crc32(json, crc32(key)));
  json.copy(bytes, 4);
  return bytes;
}

export function decodeRow<T extends Row>(key: Uint8Array, bytes: Buffer): T {
  if (bytes.length < 4 || crc32(bytes.subarray(4), crc32(key)) !== bytes.readUInt32BE(0))
    throw damagedError(`the row ${Buffer.from(key).toString('latin1')}`);
  // the checksum shows that this engine wrote it, and the key determines its kind
  return JSON.parse(bytes.toString('utf8', 4)) as T;
}

/** A row's contribution to the overall digest. It is added and removed with XOR. */
export function rowChecksum(encoded: Buffer): number {
  return encoded.readUInt32BE(0);
}

export function damagedError(what: string): StorageError {
  return new StorageError('CORRUPT', `${what} is damaged or missing`, { hint: 'Restore the store from a backup' });
}

function keyOf(kind: string, ...numbers: readonly number[]): Buffer {
  const row = Buffer.allocUnsafe(1 + 8 * numbers.length);
  row[0] = kind.charCodeAt(0);
  numbers.forEach((number, i) => {
    row.writeBigUInt64BE(BigInt(number), 1 + 8 * i);
  });
  return row;
}

function chunkCrc(row: Buffer, chunk: Buffer): number {
  let crc = crc32(row.subarray(0, 25));
  for (let at = 0; at < chunk.length;) {
    // a batch begins with its offset (8 bytes) and the length of the rest (4 bytes)
    const bytes = at + BATCH_HEADER_BYTES > chunk.length ? 0 : 12 + chunk.readUInt32BE(at + 8);
    if (bytes < BATCH_HEADER_BYTES || at + bytes > chunk.length) throw damagedError('a batch');
    crc = crc32(chunk.subarray(at, at + BATCH_HEADER_BYTES), crc);
    at += bytes;
  }
  return crc;
}
