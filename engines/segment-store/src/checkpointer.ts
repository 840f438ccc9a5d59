import { join } from 'node:path';
import type { Clock, FileSystem, Logger, Timer } from '@robustmq/core';
import { type Checkpoint, encodeCheckpoint } from './checkpoint.ts';
import { belongsInCheckpoint, rowOf } from './checkpoint-rows.ts';
import { replaceFileDurably } from './durable-file.ts';
import type { FileCache } from './file-cache.ts';
import type { OpenSegment } from './segment/open-segment.ts';
import type { SegmentPaths } from './segment/segment-files.ts';
import { SegmentSync } from './segment-sync.ts';
import type { SegmentTable } from './segment-table.ts';
import type { LogReads } from './wal/log-reads.ts';
import type { Wal, WalPlace } from './wal/wal.ts';
import type { WalFiles } from './wal/wal-files.ts';
import type { WriteBack } from './write-back.ts';

export interface CheckpointerOptions {
  readonly dir: string;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly paths: SegmentPaths;
  readonly cache: FileCache;
  readonly table: SegmentTable;
  readonly writeBack: WriteBack;
  readonly wal: Wal;
  readonly logReads: LogReads;
  readonly files: WalFiles;
  readonly walFileBytes: number;
  readonly checkpointBytes: number;
  readonly maxGroupBytes: number;
  readonly generation: number;
  readonly place: WalPlace;
  /** Called with the reason when rounds have been failing for a while, and with `undefined` when one succeeds again. */
  onTrouble(detail: string | undefined): void;
}

/**
 * Each step of a segment waits for a turn of the event loop, which takes tens of milliseconds under load. A round must
 * end before the WAL is full, so it handles its segments in about this many waves.
 */
const WAVES = 12;
const MIN_CONCURRENCY = 3;
/** Reads wait behind these syncs in libuv's thread pool. */
const MAX_CONCURRENCY = 96;
const SEGMENTS_PER_ROUND = 256;
const MAX_STRETCH = 4;
const RETRY_MS = 1000;
/** Delay of the first round after startup, which leaves the disk to segment recovery. */
const STARTUP_DELAY_MS = 5000;
/** How long rounds may fail before the operator is alerted. */
const ALERT_AFTER_MS = 10_000;
/** Maximum number of segments to sync on close. With more, the next startup replays the WAL instead. */
const MAX_SEGMENTS_SYNCED_ON_CLOSE = 1024;

/**
 * Frees WAL files for reuse. A round syncs the WAL's contents to segment files, then writes a checkpoint that records
 * this, and only then releases the files.
 */
export class Checkpointer {
  readonly #options: CheckpointerOptions;
  readonly #segments: SegmentSync;
  #place: WalPlace;
  #running: Promise<void> | undefined;
  /** A checkpoint write in progress whose only purpose is to record the WAL file names. */
  #recordingWalFiles: Promise<void> | undefined;
  #retryTimer: Timer | undefined;
  #startupTimer: Timer | undefined;
  /** Raises the first round after startup to normal concurrency. */
  #expedite: (() => void) | undefined;
  /** Number of WAL files that existed when the checkpoint was written. */
  #recordedWalFileCount = 0;
  /** No round has succeeded yet. */
  #isFirstRound = true;
  #closed = false;
  /** Start of the current run of failed rounds. */
  #failingSince: number | undefined;
  #isAlerted = false;
  #needsRepair = false;
  /** Files were created or removed since the directory was last synced. */
  #directoryChanged = false;
  /** Segments whose files are being written. */
  readonly #persisting = new Map<OpenSegment, Promise<void>>();

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#place = options.place;
    this.#segments = new SegmentSync({ ...options, place: () => this.#place });
  }

  get place(): WalPlace {
    return this.#place;
  }

  /** Bytes of the WAL that are not yet known to be durable in segment files. */
  get distance(): number {
    const { wal, walFileBytes } = this.#options;
    const now = wal.durable;
    if (now.sequence === 0) return 0;
    return Math.max(0, (now.sequence - this.#place.sequence) * walFileBytes + now.offset - this.#place.offset);
  }

  /** A round syncs every written segment, however little it holds, so rounds for many segments are rarer. */
  get #dueDistance(): number {
    const { table, checkpointBytes, walFileBytes, files } = this.#options;
    const stretched = checkpointBytes * Math.min(table.dirtyCount / SEGMENTS_PER_ROUND, MAX_STRETCH);
    // the other half takes the appends during the round
    return Math.max(checkpointBytes, Math.min(stretched, (files.limit * walFileBytes) / 2));
  }

  /** Waits for a write in progress to the files of a deleted segment. No further writes will follow. */
  async leaves(segment: OpenSegment): Promise<void> {
    await this.#persisting.get(segment)?.catch(() => {});
  }

  /** See {@link SegmentSync.rewrite}. */
  rewrite(segment: OpenSegment): Promise<void> {
    return this.#segments.rewrite(segment);
  }

  removedFiles(): void {
    this.#directoryChanged = true;
  }

  /** Called after each group commit. Starts a checkpoint round if one is due. */
  progress(): void {
    const { files } = this.#options;
    // no spare WAL file is left, so appends would otherwise have to wait for the throttled first round
    if (this.#expedite !== undefined && !files.spare) this.#expedite();
    if (this.#running !== undefined || this.#retryTimer !== undefined || this.#closed) return;
    if (this.#recordedWalFileCount !== files.made) this.#recordWalFiles();
    const isDue = this.#startupTimer === undefined && this.distance >= this.#dueDistance;
    if (isDue || this.#needsRepair || !files.spare) void this.run();
  }

  /**
   * Call after starting with a non-empty WAL. Begins a round once segment recovery has had time to run, or when the WAL
   * runs out of files.
   */
  runSoon(): void {
    // the previous process may have been killed before syncing the directory entries of files that it created, replaced
    // or removed
    this.#directoryChanged = true;
    this.#startupTimer = this.#options.clock.timer(STARTUP_DELAY_MS, () => {
      this.#startupTimer = undefined;
      void this.run();
    });
    this.progress();
  }

  /**
   * Records new WAL files in the checkpoint. Otherwise such a file could go missing with its data, and the next startup
   * would not notice.
   */
  #recordWalFiles(): void {
    this.#recordingWalFiles ??= this.#writeWalFileNames()
      // the next round writes another checkpoint
      .catch((error: unknown) =>
        this.#options.logger.warn({ error }, 'could not record a new write-ahead log file in the checkpoint'),
      )
      .finally(() => {
        this.#recordingWalFiles = undefined;
      });
  }

  async #writeWalFileNames(): Promise<void> {
    this.#recordedWalFileCount = this.#options.files.made;
    // the checkpoint's rows describe files written by a failed round, which a power failure could lose until the
    // directory is synced
    if (this.#directoryChanged) await this.#syncDirectory();
    await this.write(this.#place);
  }

  /** Call after a disk error. Runs rounds at intervals until one that began after this call succeeds. */
  repair(): void {
    if (this.#closed) return;
    this.#needsRepair = true;
    this.#retryTimer ??= this.#options.clock.timer(RETRY_MS, () => {
      this.#retryTimer = undefined;
      this.progress();
    });
  }

  /** Retries now, because disk space may be available again. */
  kick(): void {
    // the caller has also reported the store as healthy, so a continuing failure must be reported again
    this.#isAlerted = false;
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    this.progress();
  }

  /** Runs one round. Never rejects: data that could not be synced stays in the WAL and is retried. */
  run(): Promise<void> {
    this.#startupTimer?.cancel();
    this.#startupTimer = undefined;
    this.#running ??= Promise.resolve(this.#recordingWalFiles)
      .then(() => this.#round())
      .finally(() => {
        this.#running = undefined;
        // the WAL may have filled up meanwhile, and with no file left to write, no group would trigger the next round
        this.progress();
      });
    return this.#running;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#retryTimer?.cancel();
    this.#startupTimer?.cancel();
    this.#expedite?.();
    await this.#running;
    await this.#recordingWalFiles;
    const { table, wal } = this.#options;
    if (table.dirtyCount > MAX_SEGMENTS_SYNCED_ON_CLOSE || wal.dead !== undefined) return;
    await this.#round();
    this.#retryTimer?.cancel();
  }

  async #round(): Promise<void> {
    const { wal, table, files, logger } = this.#options;
    this.#needsRepair = false;
    // nothing has been written since the log started or stopped: the first write will go to the first granted file
    const place = wal.durable.sequence > 0 ? wal.durable : { ...wal.durable, sequence: files.firstGranted, offset: 0 };
    const failures: unknown[] = [];
    const dirty = table.takeDirty();
    const work = dirty[Symbol.iterator]();
    let left = dirty.length;
    const persist = async (): Promise<void> => {
      for (const segment of work) {
        if (this.#closed && left > MAX_SEGMENTS_SYNCED_ON_CLOSE) {
          if (!segment.deleted) table.touch(segment);
          continue;
        }
        left--;
        try {
          const persisting = this.#segments.persist(segment);
          this.#persisting.set(segment, persisting);
          await persisting;
        } catch (error) {
          if (!segment.deleted) table.touch(segment);
          failures.push(withPath(segment.log.path, error));
        } finally {
          this.#persisting.delete(segment);
        }
      }
    };
    try {
      // after startup the backlog may be the whole WAL; one segment at a time leaves disk and threads for other work
      const workers = [persist()];
      const expedite = (): void => {
        const concurrency = Math.min(MAX_CONCURRENCY, Math.max(MIN_CONCURRENCY, dirty.length / WAVES));
        while (workers.length < concurrency) workers.push(persist());
      };
      if (this.#isFirstRound && files.spare && !this.#closed) this.#expedite = expedite;
      else expedite();
      for (let turn = 0; turn < workers.length; turn++) await workers[turn];
      this.#expedite = undefined;
      if (dirty.length > 0) this.#directoryChanged = true;
      // interrupted by `close`: the WAL still has the data, as after a failed round
      if (left > 0) return;
      if (this.#directoryChanged) await this.#syncDirectory();
      if (failures.length > 0) throw failures[0];
      await this.#segments.dropSealed();
      await this.write(place);
      await files.release(this.#place.sequence);
      wal.filesReleased();
      this.#succeeded();
    } catch (error) {
      this.#failed(error);
      logger.warn({ error }, 'the write-ahead log cannot be truncated yet: segment files are not synced');
      this.repair();
    }
  }

  /** Syncs the directory. If this fails, the next round repeats it even if it has no segments to write. */
  async #syncDirectory(): Promise<void> {
    const { fs, paths } = this.#options;
    this.#directoryChanged = false;
    try {
      await fs.syncDirectory(paths.dir);
    } catch (error) {
      this.#directoryChanged = true;
      throw error;
    }
  }

  #succeeded(): void {
    this.#isFirstRound = false;
    this.#failingSince = undefined;
    if (!this.#isAlerted) return;
    this.#isAlerted = false;
    this.#options.onTrouble(undefined);
  }

  #failed(error: unknown): void {
    const now = this.#options.clock.monotonic();
    this.#failingSince ??= now;
    if (this.#isAlerted || this.#closed || now - this.#failingSince < ALERT_AFTER_MS || isDiskFullError(error)) return;
    this.#isAlerted = true;
    const { path, message } = error as { path?: string; message: string };
    this.#options.onTrouble(`${path ?? this.#options.dir}: ${message}`);
  }

  /** Must be called before anything is written to the WAL. */
  async begin(place: WalPlace): Promise<void> {
    await this.#options.files.makeGranted();
    await this.write(place);
  }

  async write(place: WalPlace): Promise<void> {
    const { table, dir, fs, files, generation, maxGroupBytes } = this.#options;
    this.#recordedWalFileCount = files.made;
    const checkpoint: Checkpoint = {
      generation,
      nextSequence: files.nextSequence,
      nextNumber: table.nextNumber,
      place,
      logFiles: files.namesFrom(place.sequence),
      maxGroupBytes,
      suspect: table.suspect,
      segments: [...table.all()].filter(belongsInCheckpoint).map(rowOf),
    };
    await replaceFileDurably(fs, join(dir, 'checkpoint'), encodeCheckpoint(checkpoint));
    this.#place = place;
  }
}

/** Whether the disk is full. That is reported elsewhere and clears on its own. */
function isDiskFullError(error: unknown): boolean {
  const { code, cause } = error as { code?: string; cause?: { code?: string } };
  return [code, cause?.code].some((one) => one === 'ENOSPC' || one === 'EDQUOT' || one === 'DISK_FULL');
}

/** Adds the path, which errors from file handles lack. */
function withPath(path: string, error: unknown): unknown {
  return error instanceof Error && !('path' in error) ? Object.assign(error, { path }) : error;
}
