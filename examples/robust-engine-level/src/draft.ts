import { crc32 } from 'node:zlib';
import { forEachBatch, headerDigest, type IngestOptions, nextOffset, StorageError } from '@robustmq/core';
import {
  batchKey,
  deletionMarkerKey,
  encodeRow,
  MEDIUM_KEY,
  type MediumRow,
  rowChecksum,
  type SegmentRow,
  segmentKey,
  stateKey,
  timeKey,
} from './rows.ts';

export type Change =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Buffer };

/** A segment that is being ingested. */
export type Copy = Pick<SegmentRow, 'key' | 'last' | 'bytes' | 'crc' | 'maxTime'>;

/**
 * The next commit: the committed state plus the changes of each operation in the group, applied in order. A rejected
 * operation throws before it changes anything. Nothing here takes effect until the commit is synced.
 */
export class Draft {
  readonly changes: Change[] = [];
  /** Changed segments. `undefined` means deleted. */
  readonly touched: Map<string, SegmentRow | undefined> = new Map();
  readonly #before: ReadonlyMap<string, SegmentRow>;
  #medium: MediumRow;

  constructor(medium: MediumRow, before: ReadonlyMap<string, SegmentRow>) {
    this.#medium = medium;
    this.#before = before;
  }

  get(id: string): SegmentRow | undefined {
    return this.touched.has(id) ? this.touched.get(id) : this.#before.get(id);
  }

  /** The database records every segment, so a missing segment either never existed here or was deleted. */
  find(id: string): SegmentRow {
    return this.get(id) ?? throwUnknownSegment(id);
  }

  create(id: string, options: { readonly base: number; readonly epoch: number; readonly state: Uint8Array }): void {
    if (this.get(id) !== undefined) throw segmentExistsError(id);
    const { base, epoch, state } = options;
    const key = this.newKey();
    const row = { id, key, base, end: base, last: base, epoch, sealed: false, bytes: 0, crc: 0 };
    this.#put(stateKey(key), state);
    this.touched.set(id, { ...row, stateCrc: crc32(state) });
  }

  append(id: string, key: number, batches: readonly Uint8Array[], base: number): void {
    const row = this.get(id);
    if (row?.key !== key) throw fencedError(id, 'the segment has been deleted');
    if (row.sealed) throw fencedError(id, `epoch ${row.epoch} has sealed the segment`);
    if (base !== row.end) throw new StorageError('OFFSET_MISMATCH', `expected offset ${row.end}`, { where: id });
    let copy: Copy = row;
    for (const chunk of batches) copy = this.part(copy, chunk);
    this.touched.set(id, { ...row, ...copy, end: copy.last });
  }

  /** Writes batches under a key. They stay invisible until a segment with this key is visible. */
  part(copy: Copy, chunk: Uint8Array): Copy {
    const { key } = copy;
    let { last, bytes, crc, maxTime } = copy;
    forEachBatch(chunk, (header, at) => {
      const { maxTimestamp: time } = header;
      const next = nextOffset(header);
      const whole = at === 0 && header.bytes === chunk.length;
      this.#put(batchKey(key, next, last, chunk, at), whole ? chunk : chunk.subarray(at, at + header.bytes));
      if (maxTime === undefined || time > maxTime) {
        const row = timeKey(key, time);
        const before = maxTime === undefined ? {} : { before: maxTime };
        this.#put(row, encodeRow(row, { base: header.baseOffset, ...before }));
        maxTime = time;
      }
      last = next;
      bytes += header.bytes;
      crc = headerDigest(crc, chunk, at);
    });
    return { key, last, bytes, crc, ...(maxTime === undefined ? {} : { maxTime }) };
  }

  /**
   * Begins an ingested copy and marks its key for deletion, so that it is removed at the next start unless it is
   * published.
   */
  beginCopy(base: number): Copy {
    const key = this.newKey();
    this.#put(deletionMarkerKey(key), new Uint8Array(0));
    return { key, last: base, bytes: 0, crc: 0 };
  }

  publish(id: string, options: IngestOptions, copy: Copy): void {
    if (this.get(id) !== undefined) throw segmentExistsError(id);
    const { base, end, epoch, state, uid } = options;
    this.#put(stateKey(copy.key), state);
    this.changes.push({ type: 'del', key: deletionMarkerKey(copy.key) });
    this.touched.set(id, { ...copy, id, base, end, epoch, uid, sealed: true, stateCrc: crc32(state) });
  }

  seal(id: string, key: number): SegmentRow {
    const row = this.get(id);
    if (row?.key !== key) throw fencedError(id, 'the segment has been deleted');
    if (row.sealed) throw fencedError(id, `epoch ${row.epoch} has sealed the segment`);
    const sealed = { ...row, sealed: true };
    this.touched.set(id, sealed);
    return sealed;
  }

  /**
   * Seals the segment under a new epoch. Appends ahead of this operation in the queue are kept, and later ones are
   * rejected.
   */
  recover(id: string, epoch: number): SegmentRow {
    const row = this.find(id);
    if (epoch < row.epoch) throw fencedError(id, `the segment is owned by epoch ${row.epoch}`);
    const recovered = { ...row, epoch, sealed: true };
    if (!row.sealed || epoch > row.epoch) this.touched.set(id, recovered);
    return recovered;
  }

  delete(id: string): SegmentRow | undefined {
    const row = this.get(id);
    if (row === undefined) return undefined;
    this.#put(deletionMarkerKey(row.key), new Uint8Array(0));
    this.changes.push({ type: 'del', key: stateKey(row.key) });
    this.touched.set(id, undefined);
    return row;
  }

  /** Writes the segment rows and the medium row, once for the whole group. */
  finish(): MediumRow {
    let { digest } = this.#medium;
    for (const [id, row] of this.touched) {
      const key = segmentKey(id);
      const before = this.#before.get(id);
      if (before !== undefined) digest ^= rowChecksum(encodeRow(key, before));
      if (row === undefined) this.changes.push({ type: 'del', key });
      else {
        const value = encodeRow(key, row);
        digest ^= rowChecksum(value);
        this.#put(key, value);
      }
    }
    this.#medium = { ...this.#medium, commits: this.#medium.commits + 1, digest: digest >>> 0 };
    this.#put(MEDIUM_KEY, encodeRow(MEDIUM_KEY, this.#medium));
    return this.#medium;
  }

  newKey(): number {
    const { nextKey } = this.#medium;
    this.#medium = { ...this.#medium, nextKey: nextKey + 1 };
    return nextKey;
  }

  #put(key: Buffer, value: Uint8Array): void {
    this.changes.push({ type: 'put', key, value });
  }
}

export function segmentExistsError(id: string): StorageError {
  return new StorageError('SEGMENT_EXISTS', 'the segment already exists', { where: id });
}

export function throwUnknownSegment(id: string): never {
  throw new StorageError('SEGMENT_UNKNOWN', 'there is no such segment', { where: id });
}

/** The error for an operation that was not applied. */
export function fencedError(id: string, why: string): StorageError {
  return new StorageError('FENCED', why, { where: id, outcome: 'none' });
}
