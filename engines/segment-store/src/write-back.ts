import { type FileHandle, StorageError } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import type { FileCache } from './file-cache.ts';
import type { OpenSegment } from './segment/open-segment.ts';

export interface WriteBackOptions {
  readonly cache: FileCache;
  /** A segment is written once it has this many unwritten bytes. */
  readonly segmentBytes: number;
  /** Above this total, the oldest segments are written. At twice this total, writers wait. */
  readonly totalBytes: number;
  /** Called when the disk is full. The data stays where it is. */
  onFull(detail: string): void;
  /** Called after any other failure. Writers may be waiting for this memory, so no commit may come to retry it. */
  onFailure?(): void;
}

/** Sync in small steps: a large sync would stall the write-ahead log on the same disk. */
const SYNC_BYTES = 4 * 1024 * 1024;

/** Maximum size of a write that gathers several chunks. */
const PIECE_BYTES = 1024 * 1024;

/** Half of libuv's thread pool, which leaves threads for reads and syncs. */
const MAX_CONCURRENT_WRITES = 2;

/**
 * Writes committed bytes from memory, or from the WAL after startup, to segment files. It can wait for large pieces
 * because the data is already durable in the WAL.
 *
 * Bytes that a following reader has not read stay in memory until the segment's next write, if there is room. Otherwise
 * each checkpoint would send a consumer of a thousand shards to a thousand files.
 */
export class WriteBack {
  readonly #options: WriteBackOptions;
  readonly #queue = new Set<OpenSegment>();
  /** Segments with data in memory. */
  readonly #unwritten = new Set<OpenSegment>();
  /** Segments that keep written bytes, the oldest first. */
  readonly #keeping = new Set<OpenSegment>();
  readonly #capacityFreed = new Condition();
  readonly #scratchBuffers: Buffer[] = [];
  #active = 0;
  #stopped = false;
  /** The last write failed. Nothing is retried until the next commit or explicit request. */
  #failing = false;
  #heldBytes = 0;
  #keptBytes = 0;

  constructor(options: WriteBackOptions) {
    this.#options = options;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get keptBytes(): number {
    return this.#keptBytes;
  }

  get full(): boolean {
    return this.#heldBytes >= 2 * this.#options.totalBytes;
  }

  /** Returns `undefined` if there is capacity, otherwise a promise that resolves when there is. */
  room(): Promise<void> | undefined {
    return this.full ? this.#capacityFreed.wait() : undefined;
  }

  /** Called when bytes were committed to the segment. */
  committed(segment: OpenSegment): void {
    this.#updateHeldBytes(segment);
    if (!segment.unwritten) {
      segment.unwritten = true;
      this.#unwritten.add(segment);
    }
    if (segment.writing !== undefined) return;
    this.#failing = false;
    if (segment.log.tail.bytes >= this.#options.segmentBytes) this.#queue.add(segment);
    else if (this.#heldBytes <= this.#options.totalBytes) return;
    if (this.#active < MAX_CONCURRENT_WRITES) this.#pump();
  }

  /** Resolves when everything that is committed now is in the file. */
  async drain(segment: OpenSegment): Promise<void> {
    const target = segment.log.bytes;
    while (!segment.deleted && segment.log.tail.start < target) await this.#write(segment);
  }

  /** Discards the unwritten data of a deleted segment. */
  drop(segment: OpenSegment): void {
    this.#queue.delete(segment);
    this.#forget(segment);
    segment.log.tail.dropInLog();
    this.dropKept(segment);
    this.#heldBytes -= segment.counted;
    segment.counted = 0;
    this.#wake();
  }

  /** Frees the written bytes that a segment keeps for its readers. */
  dropKept(segment: OpenSegment): void {
    this.#keptBytes -= segment.log.tail.keptBytes;
    this.#keeping.delete(segment);
    segment.log.tail.dropKept();
  }

  /** Starts no more writes and waits for those in progress. Data left in memory is still in the write-ahead log. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#queue.clear();
    for (const segment of this.#unwritten) await segment.writing?.catch(() => {});
  }

  #pump(): void {
    while (this.#active < MAX_CONCURRENT_WRITES && !this.#stopped) {
      const segment = this.#next();
      if (segment === undefined) return;
      this.#active++;
      this.#write(segment)
        .catch(() => {})
        .finally(() => {
          this.#active--;
          this.#pump();
        });
    }
  }

  /** Writes everything, including after failures, since disk space may be available again. */
  writeAll(): void {
    this.#failing = false;
    for (const segment of this.#unwritten) this.#queue.add(segment);
    this.#pump();
  }

  /**
   * The first segment with enough data to write or, if the total is over the limit, the one that has waited longest.
   */
  #next(): OpenSegment | undefined {
    for (const segment of this.#queue) {
      this.#queue.delete(segment);
      return segment;
    }
    if (this.#heldBytes <= this.#options.totalBytes || this.#failing) return undefined;
    for (const segment of this.#unwritten) {
      if (segment.writing !== undefined) continue;
      // move it to the back, so that a failing segment does not starve the others
      this.#unwritten.delete(segment);
      this.#unwritten.add(segment);
      return segment;
    }
    return undefined;
  }

  #forget(segment: OpenSegment): void {
    segment.unwritten = false;
    this.#unwritten.delete(segment);
  }

  #write(segment: OpenSegment): Promise<void> {
    segment.writing ??= this.#writeTail(segment).then(
      () => {
        segment.writing = undefined;
        this.#failing = false;
        // data committed meanwhile may be enough for another write
        if (segment.log.tail.bytes >= this.#options.segmentBytes && !segment.deleted) this.#queue.add(segment);
        this.#pump();
      },
      (error: unknown) => {
        segment.writing = undefined;
        this.#failing = true;
        throw error;
      },
    );
    return segment.writing;
  }

  async #writeTail(segment: OpenSegment): Promise<void> {
    const { tail, path, followedFrom } = segment.log;
    const target = tail.end;
    this.dropKept(segment);
    const scratch = this.#scratchBuffers.pop() ?? Buffer.allocUnsafeSlow(PIECE_BYTES);
    const write = async (file: FileHandle): Promise<void> => {
      while (tail.start < target) {
        const piece = tail.isInLog ? await tail.oldestInLog(scratch) : tail.oldest(scratch);
        if (piece === undefined || segment.deleted) return;
        await file.write(piece.bytes, piece.position);
        this.#keptBytes -= tail.keptBytes;
        tail.written(segment.deleted ? undefined : followedFrom);
        this.#keptBytes += tail.keptBytes;
        if (tail.keptBytes > 0) this.#keeping.add(segment);
        segment.unsynced += piece.bytes.length;
        if (segment.unsynced >= SYNC_BYTES) await syncLog(segment, file);
        this.#updateHeldBytes(segment);
        this.#wake();
      }
    };
    try {
      await this.#options.cache.with(path, true, write, flushOf(segment));
      if (tail.bytes === 0) this.#forget(segment);
    } catch (error) {
      const { code, message } = error as { code?: string; message: string };
      if (code === 'ENOSPC' || code === 'EDQUOT') this.#options.onFull(message);
      else {
        segment.fail(writeError(segment, error));
        this.#options.onFailure?.();
      }
      throw error;
    } finally {
      if (this.#scratchBuffers.length < MAX_CONCURRENT_WRITES) this.#scratchBuffers.push(scratch);
    }
  }

  #updateHeldBytes(segment: OpenSegment): void {
    const { held } = segment.log.tail;
    if (segment.deleted) return;
    this.#heldBytes += held - segment.counted;
    segment.counted = held;
    if (this.#keepsTooMuch) this.#limitKept();
  }

  /** Kept bytes give way to unwritten ones, so they add nothing to the most that the store holds. */
  get #keepsTooMuch(): boolean {
    const { totalBytes } = this.#options;
    return this.#keptBytes > Math.max(0, Math.min(totalBytes / 2, 2 * totalBytes - this.#heldBytes));
  }

  #limitKept(): void {
    for (const oldest of this.#keeping) {
      this.dropKept(oldest);
      if (!this.#keepsTooMuch) return;
    }
  }

  #wake(): void {
    if (!this.full) this.#capacityFreed.notifyAll();
  }
}

/**
 * Syncs a segment's file. If that fails, the file's content is unknown. The kernel reports an error to only one of
 * several concurrent syncs, so they run in turn, and a caller sees the failure of an earlier one in `mustRewrite`.
 */
export function syncLog(segment: OpenSegment, file: FileHandle): Promise<void> {
  const synced = segment.syncing?.then(() => syncNow(segment, file)) ?? syncNow(segment, file);
  const onEnd = (): void => {
    if (segment.syncing === ended) segment.syncing = undefined;
  };
  const ended = synced.then(onEnd, onEnd);
  segment.syncing = ended;
  return synced;
}

async function syncNow(segment: OpenSegment, file: FileHandle): Promise<void> {
  segment.unsynced = 0;
  try {
    await file.datasync();
  } catch (error) {
    segment.mustRewrite = true;
    segment.fail(writeError(segment, error));
    throw error;
  }
}

export function writeError(segment: OpenSegment, cause: unknown): StorageError {
  return new StorageError('IO_ERROR', 'Writing the file of the segment failed', {
    where: `segment ${segment.id}, ${segment.log.path}`,
    hint: 'Acknowledged data is in the write-ahead log; the shard continues in a new segment. Check the disk',
    cause,
  });
}

/** The file cache keeps this function. A closure in `#writeTail` would keep its scratch buffer for each open file. */
function flushOf(segment: OpenSegment): (file: FileHandle) => Promise<void> {
  return async (file) => {
    if (segment.unsynced > 0 && !segment.deleted) await syncLog(segment, file);
  };
}
