/**
 * Sparse index of a segment's log, with about one entry per 64 KiB. Each entry has the offset that starts at a position
 * and the largest timestamp before it. The index file is stored next to the log, little-endian:
 *
 *     header, 32 bytes: magic "RMQI", version u32, base u64, 12 bytes of zeros, crc u32 of bytes 0..27
 *     entries, 32 bytes each: offset u64, position u64, maxTimestampBefore f64, zeros u32, crc u32 of bytes 0..27
 *
 * The index is derived data: if it is corrupt or incomplete, it is rebuilt from the log.
 */

import { crc32c } from '@node-rs/crc32';
import { countWhile } from '@robustmq/core';
import { getUint64, setUint64 } from '../wal/frames.ts';

export const INDEX_MAGIC = 0x49514d52;
export const INDEX_VERSION = 1;
export const INDEX_ENTRY_BYTES = 32;
/** Below every timestamp a batch can have. */
export const NO_TIMESTAMP: number = -(2 ** 53);

export class SparseIndex {
  readonly interval: number;
  /** Three numbers per entry: offset, position, largest earlier timestamp. */
  #entries: number[] = [];
  /** Number of leading entries that are only in the file. */
  #unloaded: number;
  #lastPosition: number;
  /** Position of the last entry that is only in the file. */
  readonly unloadedPosition: number;
  /** The largest timestamp of all batches so far. */
  maxTimestamp: number;

  constructor(
    interval: number,
    from: { readonly count: number; readonly lastPosition: number; readonly maxTimestamp: number } = EMPTY,
  ) {
    this.interval = interval;
    this.#unloaded = from.count;
    this.#lastPosition = from.lastPosition;
    this.unloadedPosition = from.lastPosition;
    this.maxTimestamp = from.maxTimestamp;
  }

  get count(): number {
    return this.#unloaded + this.#entries.length / 3;
  }

  /** Entries that must be read from the file before anything is looked up. */
  get unloaded(): number {
    return this.#unloaded;
  }

  get lastPosition(): number {
    return this.#lastPosition;
  }

  /** The entries in memory. */
  get entries(): readonly number[] {
    return this.#entries;
  }

  /** Records a batch appended to the log. */
  add(offset: number, position: number, maxTimestamp: number): void {
    if (position - this.#lastPosition >= this.interval) {
      this.#entries.push(offset, position, this.maxTimestamp);
      this.#lastPosition = position;
    }
    if (maxTimestamp > this.maxTimestamp) this.maxTimestamp = maxTimestamp;
  }

  /** Prepends the entries read from the file. */
  loaded(entries: readonly number[]): void {
    this.#entries = [...entries, ...this.#entries];
    this.#unloaded = 0;
  }

  /** Where to start scanning for the batch that contains `offset`. */
  positionOf(offset: number): number {
    return this.#lastPositionWhile((entry) => (this.#entries[entry * 3] ?? 0) <= offset);
  }

  /** Where to start scanning for the first batch with a timestamp at or above `timestamp`. */
  positionOfTimestamp(timestamp: number): number {
    return this.#lastPositionWhile((entry) => (this.#entries[entry * 3 + 2] ?? 0) < timestamp);
  }

  /**
   * Every batch that starts at or before `position` also starts before the result, because a later one would have its
   * own entry.
   */
  boundOfStarts(position: number): number {
    if (this.#unloaded > 0) return position + 1;
    return this.startAtOrBefore(position) + this.interval;
  }

  /** The position of a batch that starts at or before `position`: the nearest one that has an entry in memory. */
  startAtOrBefore(position: number): number {
    return this.#lastPositionWhile((entry) => (this.#entries[entry * 3 + 1] ?? 0) <= position);
  }

  #lastPositionWhile(holds: (entry: number) => boolean): number {
    const count = countWhile(this.#entries.length / 3, holds);
    return count === 0 ? 0 : (this.#entries[(count - 1) * 3 + 1] ?? 0);
  }

  /** Encodes the entries from index `from` on, in the file's format. */
  encode(from: number): Buffer {
    const first = Math.max(0, from - this.#unloaded) * 3;
    const bytes = Buffer.alloc(((this.#entries.length - first) / 3) * INDEX_ENTRY_BYTES);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0, entry = first; entry < this.#entries.length; at += INDEX_ENTRY_BYTES, entry += 3) {
      setUint64(view, at, this.#entries[entry] ?? 0);
      setUint64(view, at + 8, this.#entries[entry + 1] ?? 0);
      view.setFloat64(at + 16, this.#entries[entry + 2] ?? 0, true);
      view.setUint32(at + 28, crc32c(bytes.subarray(at, at + 28)), true);
    }
    return bytes;
  }
}

const EMPTY = { count: 0, lastPosition: 0, maxTimestamp: NO_TIMESTAMP };

export function encodeIndexHeader(base: number): Buffer {
  const bytes = Buffer.alloc(INDEX_ENTRY_BYTES);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  view.setUint32(0, INDEX_MAGIC, true);
  view.setUint32(4, INDEX_VERSION, true);
  setUint64(view, 8, base);
  view.setUint32(28, crc32c(bytes.subarray(0, 28)), true);
  return bytes;
}

/** Decodes `count` entries. Returns `undefined` if they are incomplete, corrupt or out of order. */
export function decodeIndex(bytes: Buffer, base: number, count: number): number[] | undefined {
  if (bytes.length < (count + 1) * INDEX_ENTRY_BYTES || bytes.readUInt32LE(0) !== INDEX_MAGIC) return undefined;
  if (!hasValidCrc(bytes, 0) || bytes.readUInt32LE(4) !== INDEX_VERSION || getUint64(bytes, 8) !== base)
    return undefined;
  const entries: number[] = [];
  for (let at = INDEX_ENTRY_BYTES; entries.length < count * 3; at += INDEX_ENTRY_BYTES) {
    const position = getUint64(bytes, at + 8);
    if (!hasValidCrc(bytes, at) || position <= (entries[entries.length - 2] ?? 0)) return undefined;
    entries.push(getUint64(bytes, at), position, bytes.readDoubleLE(at + 16));
  }
  return entries;
}

function hasValidCrc(bytes: Buffer, at: number): boolean {
  return bytes.readUInt32LE(at + 28) === crc32c(bytes.subarray(at, at + 28));
}
