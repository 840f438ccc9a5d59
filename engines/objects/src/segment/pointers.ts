import { crc32c } from '@node-rs/crc32';
import { countWhile, forEachBatch, nextOffset, readHeader, type SegmentRead, StorageError } from '@robustmq/core';
import type { PointerRow } from '../meta/rows.ts';

/** Reads a range of an object by name, possibly through a cache. */
export type ReadObject = (
  object: { readonly name: string; readonly bytes: number; readonly from: number | undefined },
  at: number,
  bytes: number,
) => Promise<Uint8Array>;

/** The chunk size for scanning a run. */
const CHUNK_BYTES = 1024 * 1024;
/** The chunk size for verifying a run. That is its first read, so this is the size of its requests too. */
const DOWNLOAD_BYTES = 4 * CHUNK_BYTES;
/** The distance between entries in a run's sparse index. */
const INDEX_INTERVAL_BYTES = 64 * 1024;
const HEADER_BYTES = 61;

interface IndexEntry {
  readonly offset: number;
  readonly at: number;
}

/** The batches of a segment that are stored as runs in write-ahead objects, in order. */
export class PointerLog {
  /** How many later runs each read fetches too, since each is in another object. */
  readAheadRuns = 0;
  readonly #id: string;
  readonly #base: number;
  readonly #read: ReadObject;
  readonly #pointers: PointerRow[];
  /** The sparse indexes of the runs that have been scanned and found intact. */
  readonly #indexes = new WeakMap<PointerRow, Promise<readonly IndexEntry[]>>();

  constructor(id: string, base: number, pointers: readonly PointerRow[], read: ReadObject) {
    this.#id = id;
    this.#base = base;
    this.#read = read;
    this.#pointers = [...pointers];
  }

  get pointers(): readonly PointerRow[] {
    return this.#pointers;
  }

  get end(): number {
    return this.#pointers.at(-1)?.next ?? this.#base;
  }

  get bytes(): number {
    return this.#pointers.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  add(pointer: PointerRow): void {
    this.#pointers.push(pointer);
  }

  async read(from: number, maxBytes: number): Promise<SegmentRead> {
    const index = this.#indexOf(from);
    // a failure is reported when the run itself is read
    for (const run of this.#pointers.slice(index + 1, index + 1 + this.readAheadRuns)) void this.#verifiedIndex(run);
    const pointer = this.#pointers[index];
    if (pointer === undefined) return { bytes: new Uint8Array(0), next: this.end };
    const entries = await this.#verifiedIndex(pointer);
    return await this.#readRun(pointer, lastAtOrBelow(entries, from), from, maxBytes);
  }

  async offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    for (const pointer of this.#pointers) {
      if (pointer.maxTs < timestamp) continue;
      for (let at = pointer.base; at < pointer.next;) {
        const { bytes, next } = await this.read(at, CHUNK_BYTES);
        let found: number | undefined;
        forEachBatch(bytes, (header) => {
          if (found === undefined && header.maxTimestamp >= timestamp) found = header.baseOffset;
        });
        if (found !== undefined) return found;
        at = next;
      }
    }
    return undefined;
  }

  /** Yields all batches in order, in chunks that are never overwritten. */
  async *batches(): AsyncGenerator<Uint8Array> {
    for (let at = this.#base; at < this.end;) {
      const { bytes, next } = await this.read(at, CHUNK_BYTES);
      yield bytes;
      at = next;
    }
  }

  #indexOf(from: number): number {
    return countWhile(this.#pointers.length, (index) => (this.#pointers[index]?.next ?? 0) <= from);
  }

  async #readRun(pointer: PointerRow, mark: IndexEntry, from: number, maxBytes: number): Promise<SegmentRead> {
    const until = pointer.at + pointer.bytes;
    let at = mark.at;
    for (;;) {
      const chunk = await this.#range(
        pointer,
        at,
        Math.min(until - at, Math.max(maxBytes, INDEX_INTERVAL_BYTES) + INDEX_INTERVAL_BYTES),
      );
      const found = batchesFrom(chunk, from, maxBytes);
      if (found.whole !== undefined) return found.whole;
      at += found.passed;
      if (found.needed > 0) {
        // the requested batch is larger than the fetched chunk
        const bytes = await this.#range(pointer, at, found.needed);
        return { bytes, next: nextOffset(readHeader(bytes, 0)) };
      }
      if (found.passed === 0 || at >= until) throw this.#damagedError(pointer, `no batch holds offset ${from}`);
    }
  }

  /** Verifies a run against its pointer once, and builds a sparse index of its batches. */
  #verifiedIndex(pointer: PointerRow): Promise<readonly IndexEntry[]> {
    const known = this.#indexes.get(pointer);
    if (known !== undefined) return known;
    const scanning = this.#scan(pointer);
    this.#indexes.set(pointer, scanning);
    scanning.catch(() => this.#indexes.delete(pointer));
    return scanning;
  }

  async #scan(pointer: PointerRow): Promise<readonly IndexEntry[]> {
    const entries: IndexEntry[] = [{ offset: pointer.base, at: pointer.at }];
    const until = pointer.at + pointer.bytes;
    let crc = 0;
    for (let at = pointer.at; at < until;) {
      const bytes = await this.#range(pointer, at, Math.min(DOWNLOAD_BYTES, until - at));
      crc = crc32c(bytes, crc) >>> 0;
      at += bytes.length;
    }
    if (crc !== pointer.crc) throw this.#damagedError(pointer, `CRC32C is ${crc}, but Meta says ${pointer.crc}`);
    // the CRC matches, so the batch headers can be trusted from here on
    for (let at = pointer.at; at < until;) {
      const bytes = await this.#range(pointer, at, Math.min(CHUNK_BYTES, until - at));
      let passed = 0;
      while (bytes.length - passed >= HEADER_BYTES) {
        const header = readHeader(bytes, passed);
        const last = entries.at(-1)?.at ?? 0;
        if (at + passed - last >= INDEX_INTERVAL_BYTES) entries.push({ offset: header.baseOffset, at: at + passed });
        passed += header.bytes;
      }
      if (passed === 0) throw this.#damagedError(pointer, 'it ends in the middle of a batch');
      at += passed;
    }
    return entries;
  }

  async #range(pointer: PointerRow, at: number, bytes: number): Promise<Uint8Array> {
    return await this.#read({ name: pointer.object, bytes: pointer.objectBytes, from: pointer.from }, at, bytes);
  }

  #damagedError(pointer: PointerRow, what: string): StorageError {
    return new StorageError(
      'CORRUPT',
      `The run at byte ${pointer.at} of object ${pointer.object} is damaged: ${what}`,
      {
        where: this.#id,
        hint: 'The object was modified externally: restore it from a copy',
      },
    );
  }
}

function lastAtOrBelow(entries: readonly IndexEntry[], offset: number): IndexEntry {
  let found = entries[0] ?? { offset, at: 0 };
  for (const mark of entries) {
    if (mark.offset > offset) break;
    found = mark;
  }
  return found;
}

/**
 * Returns the whole batches of `chunk`, starting with the one that contains `from`. If that batch is not completely in
 * the chunk, returns how many bytes to skip and, if known, the batch's size.
 */
function batchesFrom(
  chunk: Uint8Array,
  from: number,
  maxBytes: number,
): { readonly whole: SegmentRead | undefined; readonly passed: number; readonly needed: number } {
  let start = -1;
  let end = 0;
  let next = from;
  let at = 0;
  while (chunk.length - at >= HEADER_BYTES) {
    const header = readHeader(chunk, at);
    const isWanted = nextOffset(header) > from;
    if (at + header.bytes > chunk.length) {
      // a batch that is skipped may extend far beyond the chunk
      if (start === -1)
        return { whole: undefined, passed: isWanted ? at : at + header.bytes, needed: isWanted ? header.bytes : 0 };
      break;
    }
    if (isWanted) {
      if (start === -1) start = at;
      else if (at + header.bytes - start > maxBytes) break;
      end = at + header.bytes;
      next = nextOffset(header);
    }
    at += header.bytes;
  }
  if (start === -1) return { whole: undefined, passed: at, needed: 0 };
  return { whole: { bytes: chunk.subarray(start, end), next }, passed: 0, needed: 0 };
}
