import { type Clock, StorageError } from '@robustmq/core';
import type { RetryingStore } from '../store/retrying.ts';
import { DownloadHistory } from './download-history.ts';
import { type MergedReadOptions, MergedReads } from './merged-reads.ts';
import { Run, type View } from './run.ts';
import { excerptSlot, RunCache } from './run-cache.ts';
import { SharedRequest } from './shared-request.ts';

export const PIECE_BYTES: number = 4 * 1024 * 1024;
export const MERGED_PIECES = 4;
/**
 * A reader may need only a small part of a write-ahead object, which holds the runs of many segments. So its pieces are
 * this many times smaller. By default, downloading one then costs about as much processor time as the request itself.
 */
const LOG_PIECES_PER_PIECE = 16;
/**
 * A reader that has been idle for this long is assumed to be gone, because readers stay open long after their last use.
 */
const READER_IDLE_MS = 10_000;

export interface PiecesOptions {
  readonly clock: Clock;
  /** Objects are read in aligned pieces of this size. Defaults to {@link PIECE_BYTES}. */
  readonly pieceBytes?: number;
  /** The cache's size limit. Buffers that callers still hold are not counted. */
  readonly cacheBytes: number;
  /** Maximum number of consecutive missing pieces fetched in one request. Defaults to {@link MERGED_PIECES}. */
  readonly mergePieces?: number;
}

export interface FetchOptions extends MergedReadOptions {
  readonly signal?: AbortSignal;
}

/** An immutable object. */
export interface ReadObject {
  readonly key: string;
  readonly objectBytes: number;
  /** It is a write-ahead object. */
  readonly isLog?: boolean;
}

/**
 * A cache of recently read and written parts of objects, one per engine instance. Concurrent reads of a piece share one
 * request. Returned bytes stay valid after eviction.
 */
export class PieceCache {
  readonly pieceBytes: number;
  readonly cacheBytes: number;
  readonly #mergePieces: number;
  readonly #store: Pick<RetryingStore, 'getRange'>;
  readonly #mergedReads: MergedReads;
  readonly #cache: RunCache;
  readonly #requests = new Map<string, Map<number, SharedRequest>>();
  readonly #downloaded: DownloadHistory;
  #serial = 0;
  #hits = 0;
  #misses = 0;
  readonly #clock: Clock;
  /** Readers that are reading ahead, with the time of their last activity, oldest first. */
  readonly #readers = new Map<object, number>();

  constructor(store: Pick<RetryingStore, 'getRange'>, options: PiecesOptions) {
    this.#store = store;
    this.#clock = options.clock;
    this.pieceBytes = options.pieceBytes ?? PIECE_BYTES;
    this.cacheBytes = options.cacheBytes;
    this.#mergePieces = options.mergePieces ?? MERGED_PIECES;
    this.#mergedReads = new MergedReads(store, this.pieceBytes);
    this.#downloaded = new DownloadHistory(options.clock);
    this.#cache = new RunCache(options.cacheBytes);
  }

  /** Returns the cached bytes and the piece hits and misses. A piece that is already being fetched counts as a hit. */
  stats(): { readonly bytes: number; readonly hits: number; readonly misses: number } {
    return { bytes: this.#cache.bytes, hits: this.#hits, misses: this.#misses };
  }

  /**
   * Returns `bytes` bytes from position `at` in as few immutable views as possible. The range must be within the
   * object.
   * @throws ABORTED, and the store's errors
   */
  async range(object: ReadObject, at: number, bytes: number, options: FetchOptions = {}): Promise<readonly View[]> {
    const to = at + bytes;
    if (!(at >= 0 && bytes >= 0 && to <= object.objectBytes))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `The range of ${bytes} bytes from ${at} is outside the object, which has ${object.objectBytes} bytes`,
        {
          where: object.key,
        },
      );
    if (options.signal?.aborted === true) throw new StorageError('ABORTED', 'The read was aborted');
    if (bytes === 0) return [];
    const found = this.#find(object, at, to, options);
    const views: View[] = [];
    let position = at;
    // await them together, so that one failure does not leave the others as unhandled rejections
    for (const run of await Promise.all(found)) {
      if (run.to <= position) continue;
      const until = Math.min(to, run.to);
      run.addViews(position, until, views);
      position = until;
    }
    return views;
  }

  /** Like `range`, but from the cache only. Returns `undefined` unless the whole range is cached. */
  kept(object: ReadObject, at: number, bytes: number): readonly View[] | undefined {
    const views: View[] = [];
    for (let position = at; position < at + bytes;) {
      const run = this.#cache.get(object.key, Math.floor(position / this.#pieceBytesOf(object)));
      if (run === undefined || run.to <= position) return undefined;
      const until = Math.min(at + bytes, run.to);
      run.addViews(position, until, views);
      position = until;
    }
    return views;
  }

  /**
   * Like `range`, but requests only these bytes, for a reader that does not need the rest of their pieces. Excerpts of
   * an object that start at the same position must have the same size.
   */
  async excerpt(object: ReadObject, at: number, bytes: number, options: FetchOptions = {}): Promise<readonly View[]> {
    const kept = this.kept(object, at, bytes);
    const slot = excerptSlot(at);
    const existing = kept === undefined ? this.#cachedOrPending(object, slot, options.signal) : undefined;
    if (kept === undefined && existing === undefined) this.#misses++;
    else this.#hits++;
    if (kept !== undefined) return kept;
    const run = await (existing ?? this.#fetch(object, at, bytes, [slot], options).wait(options.signal));
    const views: View[] = [];
    run.addViews(at, at + bytes, views);
    return views;
  }

  /**
   * Whether a piece of the range was downloaded recently, and has been evicted since. The cache is then too small for
   * its readers, and would evict the piece again before the rest of it is read.
   */
  isThrashing({ key }: ReadObject, at: number, bytes: number): boolean {
    const pieces = slotsBetween(Math.floor(at / this.pieceBytes), Math.ceil((at + bytes) / this.pieceBytes));
    const evicted = pieces.filter((piece) => this.#downloaded.has(key, piece) && !this.#has(key, piece));
    // it stays so for as long as they are being read
    if (evicted.length > 0) this.#downloaded.add(key, evicted);
    return evicted.length > 0;
  }

  hasExcerpt({ key }: ReadObject, at: number): boolean {
    return this.#has(key, excerptSlot(at));
  }

  /**
   * Caches a whole object that has just been stored. The chunks must not be modified afterwards.
   * @param isExclusive the cache may free their buffers
   */
  put(object: Omit<ReadObject, 'objectBytes'>, chunks: readonly Uint8Array[], isExclusive = false): void {
    this.drop(object.key);
    const run = new Run(this.#serial++, object.key, 0, chunks);
    const slots = slotsBetween(0, Math.ceil(run.bytes / this.#pieceBytesOf(object)));
    if (isExclusive) this.#cache.addExclusive(run, slots);
    else this.#cache.add(run, slots);
  }

  /** Whether any part of the object is cached. */
  holds(key: string): boolean {
    return this.#cache.holds(key);
  }

  /** Evicts an object. */
  drop(key: string): void {
    this.#cache.drop(key);
    this.#downloaded.drop(key);
    // requests in flight still serve their waiters, but their results are not cached
    this.#requests.delete(key);
  }

  clear(): void {
    this.#cache.clear();
    this.#downloaded.clear();
    this.#requests.clear();
  }

  /** How many pieces each reader may prefetch, so that all read-ahead together uses at most half of the cache. */
  get readAheadLimit(): number {
    const since = this.#clock.monotonic() - READER_IDLE_MS;
    for (const [reader, at] of this.#readers) {
      if (at >= since) break;
      this.#readers.delete(reader);
    }
    return Math.floor(this.cacheBytes / 2 / this.pieceBytes / Math.max(1, this.#readers.size));
  }

  /** Registers `reader` as reading ahead. It keeps its share until it stops or has been idle for a while. */
  addReader(reader: object): void {
    this.#readers.delete(reader);
    this.#readers.set(reader, this.#clock.monotonic());
  }

  removeReader(reader: object): void {
    this.#readers.delete(reader);
  }

  #pieceBytesOf({ isLog }: Pick<ReadObject, 'isLog'>): number {
    return isLog === true ? Math.ceil(this.pieceBytes / LOG_PIECES_PER_PIECE) : this.pieceBytes;
  }

  /** Returns the runs or pending requests that hold the range, in order. The same one may appear more than once. */
  #find(object: ReadObject, from: number, to: number, options: FetchOptions): (Run | Promise<Run>)[] {
    const pieceBytes = this.#pieceBytesOf(object);
    const maxPieces = (this.#mergePieces * this.pieceBytes) / pieceBytes;
    const last = Math.floor((to - 1) / pieceBytes);
    const found: (Run | Promise<Run>)[] = [];
    for (let piece = Math.floor(from / pieceBytes); piece <= last;) {
      const existing = this.#cachedOrPending(object, piece, options.signal);
      if (existing !== undefined) {
        this.#hits++;
        found.push(existing);
        piece++;
        continue;
      }
      let until = piece + 1;
      while (until <= last && until - piece < maxPieces && !this.#has(object.key, until)) until++;
      this.#misses += until - piece;
      const at = piece * pieceBytes;
      const bytes = Math.min(until * pieceBytes, object.objectBytes) - at;
      found.push(this.#fetch(object, at, bytes, slotsBetween(piece, until), options).wait(options.signal));
      piece = until;
    }
    return found;
  }

  #cachedOrPending(object: ReadObject, piece: number, signal: AbortSignal | undefined): Run | Promise<Run> | undefined {
    return this.#cache.get(object.key, piece) ?? this.#requests.get(object.key)?.get(piece)?.wait(signal);
  }

  #has(key: string, piece: number): boolean {
    return this.#cache.get(key, piece) !== undefined || this.#requests.get(key)?.has(piece) === true;
  }

  #fetch(
    { key, isLog }: ReadObject,
    at: number,
    bytes: number,
    slots: readonly number[],
    options: FetchOptions,
  ): SharedRequest {
    const pieces = this.#requests.get(key) ?? new Map<number, SharedRequest>();
    this.#requests.set(key, pieces);
    /** Unregisters the request. @returns whether its result should still be cached */
    const finish = (): boolean => {
      const wanted = this.#requests.get(key) === pieces;
      for (const slot of slots) if (pieces.get(slot) === request) pieces.delete(slot);
      if (wanted && pieces.size === 0) this.#requests.delete(key);
      return wanted;
    };
    const start = async (signal: AbortSignal): Promise<Run> => {
      try {
        const isSmall = isLog === true || slots[0] === excerptSlot(at);
        const got = await (isSmall ? this.#mergedReads : this.#store).getRange(key, at, bytes, { ...options, signal });
        const run = new Run(this.#serial++, key, at, [got]);
        if (!finish()) return run;
        this.#cache.add(run, slots);
        if (!isSmall) this.#downloaded.add(key, slots);
        return run;
      } catch (error) {
        finish();
        throw error;
      }
    };
    const request = new SharedRequest(start, finish);
    for (const slot of slots) pieces.set(slot, request);
    return request;
  }
}

function slotsBetween(first: number, until: number): number[] {
  return Array.from({ length: until - first }, (_, i) => first + i);
}
