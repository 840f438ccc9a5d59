import { type FileHandle, StorageError } from '@robustmq/core';
import { Condition, Semaphore } from '@robustmq/core/internal/runtime';
import type { LogBuffer } from './buffer/log-buffer.ts';
import type { FileCache } from './file-cache.ts';
import type { OpenSegment } from './segment/open-segment.ts';
import type { PieceThread } from './uncached/piece-thread.ts';

export interface WriteBackOptions {
  readonly cache: FileCache;
  readonly buffer: LogBuffer;
  /** Writes the large pieces, if the files are real ones. */
  readonly thread?: PieceThread | undefined;
  /** A segment is written once it has this many unwritten bytes. */
  readonly segmentBytes: number;
  /** When more of the buffer is pinned, the oldest segments are written. At twice this size, writers wait. */
  readonly totalBytes: number;
  /** Called when the disk is full. The data stays where it is. */
  onFull(detail: string): void;
  /** Called after any other failure. Writers may be waiting for this memory, so no commit may come to retry it. */
  onFailure?(): void;
}

/** No append is accepted while this multiple of `totalBytes` is pinned. */
export const OVERFULL = 2.25;

/** Sync in small steps: a large sync would stall the write-ahead log on the same disk. */
const SYNC_BYTES = 4 * 1024 * 1024;

/** Maximum size of a write that the event loop gathers. */
const PIECE_BYTES = 1024 * 1024;
/** A smaller piece costs less in the page cache than on the thread, and has few whole sectors. */
const MIN_THREAD_BYTES = 32 * 1024;

/** Leaves most of libuv's thread pool to reads and syncs. */
const MAX_CONCURRENT_WRITES = 2;
/** Each answer of the thread waits for a turn of the event loop, which is long under load. */
const MAX_WRITES_WITH_THREAD = 64;

/**
 * Writes committed bytes from the log buffer, or from the WAL after startup, to segment files. It can wait for large
 * pieces because the data is already durable in the WAL.
 *
 * Bytes that a following reader has not read stay in the buffer while there is room. Otherwise
 * each checkpoint would send a consumer of a thousand shards to a thousand files.
 */
export class WriteBack {
  readonly buffer: LogBuffer;
  readonly #options: WriteBackOptions;
  readonly #maxWrites: number;
  readonly #queue = new Set<OpenSegment>();
  /** Segments with data in memory. */
  readonly #unwritten = new Set<OpenSegment>();
  /** Segments that keep written bytes, the oldest first. */
  readonly #keeping = new Set<OpenSegment>();
  readonly #capacityFreed = new Condition();
  readonly #gathers = new Semaphore(MAX_CONCURRENT_WRITES);
  readonly #scratchBuffers: Buffer[] = [];
  #active = 0;
  #stopped = false;
  /** The last write failed. Nothing is retried until the next commit or explicit request. */
  #failing = false;
  #heldBytes = 0;

  constructor(options: WriteBackOptions) {
    this.buffer = options.buffer;
    this.#options = options;
    this.#maxWrites = options.thread === undefined ? MAX_CONCURRENT_WRITES : MAX_WRITES_WITH_THREAD;
  }

  /** The unwritten bytes in memory. The blocks that they pin are larger. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  get full(): boolean {
    return this.buffer.pinnedBytes >= 2 * this.#options.totalBytes;
  }

  /** Even a writer that was granted capacity must wait. */
  get overfull(): boolean {
    return this.buffer.pinnedBytes >= OVERFULL * this.#options.totalBytes;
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
    else if (this.buffer.pinnedBytes <= this.#options.totalBytes) return;
    if (this.#active < this.#maxWrites) this.#pump();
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
    this.#keeping.delete(segment);
    this.#heldBytes -= segment.counted;
    segment.counted = 0;
    const release = (): void => {
      segment.log.tail.drop();
      this.#wake();
    };
    if (segment.writing === undefined) release();
    else segment.writing.then(release, release);
  }

  /** Frees the written bytes that a segment keeps for its readers. */
  dropKept(segment: OpenSegment): void {
    this.#keeping.delete(segment);
    segment.log.tail.dropKept();
  }

  /** Starts no more writes and waits for those in progress. Data left in memory is still in the write-ahead log. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#queue.clear();
    for (const segment of this.#unwritten) await segment.writing?.catch(() => {});
  }

  /** Call after the last {@link drain}. */
  async close(): Promise<void> {
    await this.#options.thread?.close();
  }

  #pump(): void {
    while (this.#active < this.#maxWrites && !this.#stopped) {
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
    if (this.buffer.pinnedBytes <= this.#options.totalBytes || this.#failing) return undefined;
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
    const { tail, path } = segment.log;
    const target = tail.end;
    const write = async (file: FileHandle): Promise<void> => {
      while (tail.start < target && !segment.deleted) {
        const end = (await this.#writeOnThread(segment)) ?? (await this.#writePiece(segment, file));
        tail.written(end, segment.log.followedFrom);
        this.#noteKept(segment);
        this.#updateHeldBytes(segment);
        this.#wake();
        if (segment.unsynced >= SYNC_BYTES) await syncLog(segment, file);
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
    }
  }

  /** @returns where the written piece ends, or undefined if the thread has not written it */
  async #writeOnThread(segment: OpenSegment): Promise<number | undefined> {
    const { thread } = this.#options;
    const { tail, path, hasFileReader } = segment.log;
    if (tail.isInLog || tail.bytes < MIN_THREAD_BYTES || thread?.isWorthwhile() !== true) return undefined;
    const [position, bytes] = [tail.start, tail.pieceBytes(thread.maxPieceBytes)];
    const cached = await thread.write({ path, position, ranges: tail.rangesOf(bytes), bypassesCache: !hasFileReader });
    if (cached === undefined) return undefined;
    // the file's length needs a sync in any case
    segment.unsynced += Math.max(1, cached);
    return position + bytes;
  }

  /** @returns where the written piece ends */
  async #writePiece(segment: OpenSegment, file: FileHandle): Promise<number> {
    const { bytes } = segment.log.tail;
    if (bytes < MIN_THREAD_BYTES) return await writeThrough(Buffer.allocUnsafe(bytes), segment, file);
    return await this.#gathers.run(async () => {
      const scratch = this.#scratchBuffers.pop() ?? Buffer.allocUnsafeSlow(PIECE_BYTES);
      return await writeThrough(scratch, segment, file).finally(() => this.#scratchBuffers.push(scratch));
    });
  }

  #updateHeldBytes(segment: OpenSegment): void {
    const { held } = segment.log.tail;
    if (segment.deleted) return;
    this.#heldBytes += held - segment.counted;
    segment.counted = held;
  }

  /** Also frees the indexes of kept bytes that the buffer has overwritten. */
  #noteKept(segment: OpenSegment): void {
    this.#keeping.delete(segment);
    if (segment.log.tail.hasKept && !segment.deleted) this.#keeping.add(segment);
    for (const oldest of this.#keeping) {
      if (oldest.log.tail.hasKept) return;
      this.dropKept(oldest);
    }
  }

  #wake(): void {
    if (!this.full) this.#capacityFreed.notifyAll();
  }
}

/** Gathers the next piece in `scratch`, and writes it. @returns where the written piece ends */
async function writeThrough(scratch: Buffer, segment: OpenSegment, file: FileHandle): Promise<number> {
  const { tail } = segment.log;
  const [position, bytes] = [tail.start, tail.pieceBytes(scratch.length)];
  if (!tail.isInLog) tail.copy(scratch, 0, position, bytes);
  else if (!(await tail.copyFromLog(scratch, 0, position, bytes))) return position;
  if (segment.deleted) return position;
  await file.write(scratch.subarray(0, bytes), position);
  segment.unsynced += bytes;
  return position + bytes;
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

/** The file cache keeps this function. A closure in `#writeTail` would keep more alive for each open file. */
function flushOf(segment: OpenSegment): (file: FileHandle) => Promise<void> {
  return async (file) => {
    if (segment.unsynced > 0 && !segment.deleted) await syncLog(segment, file);
  };
}
