import { crc32 } from 'node:zlib';
import {
  type CreateOptions,
  forEachBatch,
  headerDigest,
  type IngestOptions,
  nextOffset,
  StorageError,
} from '@robustmq/core';
import { type Limits, splitChanges, splitValue } from './limits.ts';
import {
  type Contents,
  chunkKey,
  encodeRow,
  type MarkerRow,
  markerKey,
  partKey,
  type SegmentRow,
  segmentKey,
  stateKey,
  timeKey,
} from './rows.ts';
import type { Change } from './store.ts';

/** The batches of one segment in one commit share rows of up to this size. A larger batch has its own row. */
const CHUNK_BYTES = 128 * 1024;
/** A search by time reads about this much. */
export const INDEX_INTERVAL_BYTES: number = 256 * 1024;

/** What remains of a trimmed segment. */
export interface Rest {
  readonly offset: number;
  readonly state: Uint8Array;
  readonly bytes: number;
}

interface Chunk {
  readonly prev: number;
  readonly batches: Uint8Array[];
  next: number;
  bytes: number;
}

/**
 * The next commit: the committed state plus the changes of each operation in the group, applied in order. A rejected
 * operation throws before it changes any segment.
 */
export class Draft {
  /** Changed segments. `undefined` means deleted. */
  readonly touched: Map<string, SegmentRow | undefined> = new Map();
  /** The sizes of changed copies, by key. `undefined` means published or abandoned. */
  readonly copies: Map<number, number | undefined> = new Map();
  nextKey: number;
  readonly #limits: Limits;
  readonly #before: ReadonlyMap<string, SegmentRow | undefined>;
  readonly #markers: Map<number, MarkerRow>;
  readonly #changes = new Map<string, Change>();
  /** Rows that are invisible until a segment row covers them, and so can be written ahead of it. */
  readonly #staged = new Map<string, Change>();
  readonly #chunks = new Map<number, Chunk>();

  constructor(
    nextKey: number,
    before: ReadonlyMap<string, SegmentRow | undefined>,
    markers: Map<number, MarkerRow>,
    limits: Limits,
  ) {
    this.#limits = limits;
    this.nextKey = nextKey;
    this.#before = before;
    this.#markers = markers;
  }

  get(id: string): SegmentRow | undefined {
    return this.touched.has(id) ? this.touched.get(id) : this.#before.get(id);
  }

  create(id: string, node: number, { base, epoch, state }: CreateOptions): SegmentRow {
    this.#throwIfExists(id);
    const contents = this.#allocate(base);
    const stored = this.#putState(contents.key, state);
    return this.#update({ ...contents, id, node, base, end: base, epoch, sealed: false, ...stored });
  }

  /** @param known the row after the writer's last acknowledged append */
  append(known: SegmentRow, batches: readonly Uint8Array[], base: number): SegmentRow {
    const row = this.#writable(known);
    if (base < row.end)
      throw new StorageError('IO_ERROR', 'the store applied a batch that it refused', { where: row.id });
    if (base > row.end) throw new StorageError('OFFSET_MISMATCH', `expected offset ${row.end}`, { where: row.id });
    const contents = this.#write(row, batches);
    return this.#update({ ...row, ...contents, end: contents.last });
  }

  extendCopy(before: Contents, part: Uint8Array): Contents {
    const contents = this.#write(before, [part]);
    this.copies.set(contents.key, contents.bytes);
    return contents;
  }

  /** Writes batches under a key. They stay invisible until a segment row covers them. */
  #write(contents: Contents, parts: readonly Uint8Array[]): Contents {
    const { key } = contents;
    const { maxValueBytes } = this.#limits;
    let { last, bytes, crc, maxTime, unindexed, chunks = 0, maxChunkBytes = 0 } = contents;
    for (const part of parts)
      forEachBatch(part, (header, at) => {
        let chunk = this.#chunks.get(key);
        if (chunk === undefined || chunk.bytes + header.bytes > Math.min(CHUNK_BYTES, maxValueBytes)) {
          if (chunk !== undefined) this.#putChunk(key, chunk);
          chunk = { prev: last, next: last, batches: [], bytes: 0 };
          this.#chunks.set(key, chunk);
          chunks += Math.max(1, Math.ceil(header.bytes / maxValueBytes));
        }
        last = nextOffset(header);
        chunk.batches.push(part.subarray(at, at + header.bytes));
        chunk.bytes += header.bytes;
        chunk.next = last;
        maxChunkBytes = Math.max(maxChunkBytes, Math.min(chunk.bytes, maxValueBytes));
        if (maxTime === undefined || header.maxTimestamp > maxTime) {
          unindexed ??= { base: header.baseOffset, before: maxTime, position: bytes };
          maxTime = header.maxTimestamp;
        }
        bytes += header.bytes;
        crc = headerDigest(crc, part, at);
        if (unindexed !== undefined && bytes - unindexed.position >= INDEX_INTERVAL_BYTES) {
          const row = timeKey(key, maxTime);
          this.#stage(row, encodeRow(row, { base: unindexed.base, before: unindexed.before }));
          unindexed = undefined;
        }
      });
    return { key, last, bytes, crc, maxTime, unindexed, chunks, maxChunkBytes };
  }

  beginCopy(base: number, copy: NonNullable<MarkerRow['copy']>): Contents {
    const contents = this.#allocate(base);
    this.#mark(contents.key, { copy });
    return contents;
  }

  publish(id: string, { base, end, epoch, state, uid }: IngestOptions, contents: Contents): void {
    this.#throwIfExists(id);
    if (this.#markers.get(contents.key)?.copy === undefined) {
      // parts may have been written after the removal
      this.#mark(contents.key, {});
      throw fencedError(id, 'another node has removed the copy');
    }
    const stored = this.#putState(contents.key, state);
    this.copies.set(contents.key, undefined);
    this.#markers.delete(contents.key);
    this.#set(markerKey(contents.key), undefined);
    this.#update({ ...contents, id, base, end, epoch, uid, sealed: true, ...stored });
  }

  /** Prevents a copy from being published. @returns false if it has already been published or removed */
  abandonCopy(key: number): boolean {
    if (!this.#markers.has(key)) return false;
    this.copies.set(key, undefined);
    this.#mark(key, {});
    return true;
  }

  seal(known: SegmentRow): SegmentRow {
    return this.#update({ ...this.#writable(known), sealed: true });
  }

  /** Seals the segment under an epoch. Appends ahead of this operation are kept, and later ones are rejected. */
  fence(row: SegmentRow, epoch: number): SegmentRow {
    if (epoch < row.epoch) throw fencedError(row.id, `the segment is owned by epoch ${row.epoch}`);
    return row.sealed && epoch === row.epoch ? row : this.#update({ ...row, epoch, sealed: true });
  }

  trim(row: SegmentRow, { offset, state, bytes }: Rest): SegmentRow {
    if (offset <= (row.trimmed?.offset ?? row.base)) return row;
    const firstPart = (row.trimmed?.firstPart ?? 0) + ((row.trimmed ?? row).stateParts ?? 1);
    const chunks = Math.ceil(((row.chunks ?? row.last - row.base) * bytes) / Math.max(1, row.bytes));
    return this.#update({
      ...row,
      bytes,
      chunks,
      trimmed: { offset, firstPart, ...this.#putState(row.key, state, firstPart) },
    });
  }

  delete(row: SegmentRow): SegmentRow {
    this.#mark(row.key, { maxChunkBytes: row.maxChunkBytes });
    this.#set(stateKey(row.key), undefined);
    this.touched.set(row.id, undefined);
    return row;
  }

  /**
   * The changes share no memory with the callers, who reuse their buffers while a timed-out batch is still queued.
   * @returns the batch that makes the commit visible, and those that must be written before it
   */
  finish(): { readonly staged: Change[][]; readonly changes: Change[] } {
    for (const [key, chunk] of this.#chunks) this.#putChunk(key, chunk);
    for (const [id, row] of this.touched) this.#set(segmentKey(id), row && encodeRow(segmentKey(id), row));
    for (const key of this.#changes.keys()) this.#staged.delete(key);
    const [changes = [], ...staged] = splitChanges([...this.#changes.values(), ...this.#staged.values()], this.#limits);
    if (changes.length < this.#changes.size)
      throw new StorageError('IO_ERROR', "the segment rows of a commit exceed the store's limits");
    return { staged, changes };
  }

  #writable({ id, key, end }: SegmentRow): SegmentRow {
    const row = this.get(id);
    if (row?.key !== key) throw fencedError(id, 'the segment has been deleted');
    if (row.sealed) throw fencedError(id, `epoch ${row.epoch} has sealed the segment`);
    if (row.end < end) throw new StorageError('CORRUPT', 'the store has lost acknowledged appends', { where: id });
    return row;
  }

  #throwIfExists(id: string): void {
    if (this.get(id) !== undefined)
      throw new StorageError('SEGMENT_EXISTS', 'the segment already exists', { where: id });
  }

  #allocate(base: number): Contents {
    return { key: this.nextKey++, last: base, bytes: 0, crc: 0 };
  }

  #update(row: SegmentRow): SegmentRow {
    this.touched.set(row.id, row);
    return row;
  }

  #mark(key: number, marker: MarkerRow): void {
    this.#markers.set(key, marker);
    this.#set(markerKey(key), encodeRow(markerKey(key), marker));
  }

  #putChunk(key: number, { prev, next, batches, bytes }: Chunk): void {
    const value = Buffer.concat(batches, bytes);
    const row = chunkKey(key, next, prev, value);
    const parts = splitValue(value, this.#limits);
    for (const [index, part] of parts.entries()) this.#stage(partKey(row, index, parts.length), part);
  }

  #putState(key: number, state: Uint8Array, firstPart = 0): Pick<SegmentRow, 'stateCrc' | 'stateParts'> {
    const parts = splitValue(Buffer.from(state), this.#limits);
    for (const [index, part] of parts.entries()) this.#stage(stateKey(key, firstPart + index), part);
    return { stateCrc: crc32(state), ...(parts.length > 1 && { stateParts: parts.length }) };
  }

  #stage(key: Buffer, value: Buffer): void {
    this.#staged.set(key.toString('latin1'), { type: 'put', key, value });
  }

  #set(key: Buffer, value: Buffer | undefined): void {
    this.#changes.set(key.toString('latin1'), value === undefined ? { type: 'del', key } : { type: 'put', key, value });
  }
}

/** The node in whose lane an open segment changes. `undefined` for a sealed one, which changes in the catalog. */
export function writerOf({ sealed, node = 0 }: SegmentRow): number | undefined {
  return sealed ? undefined : node;
}

export function throwUnknownSegment(id: string): never {
  throw new StorageError('SEGMENT_UNKNOWN', 'there is no such segment', { where: id });
}

/** The error for an operation that was not applied. */
function fencedError(id: string, why: string): StorageError {
  return new StorageError('FENCED', why, { where: id, outcome: 'none' });
}
