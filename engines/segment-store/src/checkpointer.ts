import { join } from 'node:path';
import { type Clock, type FileSystem, type Logger, StorageError, type Timer } from '@robustmq/core';
import { type Checkpoint, encodeCheckpoint, type SegmentRow } from './checkpoint.ts';
import { removeFile, replaceFile, replaceFileDurably } from './durable-file.ts';
import type { FileCache } from './file-cache.ts';
import { splitBatches } from './segment/batch-fields.ts';
import { Extents } from './segment/extents.ts';
import type { OpenSegment } from './segment/open-segment.ts';
import type { SegmentPaths } from './segment/segment-files.ts';
import { encodeIndexHeader, INDEX_ENTRY_BYTES } from './segment/sparse-index.ts';
import { footerOf, stateOf } from './segment/stored.ts';
import type { SegmentTable } from './segment-table.ts';
import { KIND } from './wal/frames.ts';
import type { LogReads } from './wal/log-reads.ts';
import { replay } from './wal/replay.ts';
import type { Wal, WalPlace } from './wal/wal.ts';
import type { WalFiles } from './wal/wal-files.ts';
import { syncLog, type WriteBack } from './write-back.ts';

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

const CONCURRENT = 3;
const RETRY_MS = 1000;
/** Delay of the first round after startup, which leaves the disk to segment recovery. */
const STARTUP_DELAY_MS = 5000;
const REWRITE_BYTES = 1024 * 1024;
/** How long rounds may fail before the operator is alerted. */
const ALERT_AFTER_MS = 10_000;
/** Maximum number of segments to sync on close. With more, the next startup replays the WAL instead. */
const CLOSE_LIMIT = 1024;
/** State up to this size is stored in the checkpoint; larger state gets its own file. */
const INLINE_STATE_BYTES = 512;

/**
 * Frees WAL files for reuse. A round syncs the WAL's contents to segment files, then writes a checkpoint that records
 * this, and only then releases the files.
 */
export class Checkpointer {
  readonly #options: CheckpointerOptions;
  #place: WalPlace;
  #running: Promise<void> | undefined;
  /** A checkpoint write in progress whose only purpose is to record the WAL file names. */
  #naming: Promise<void> | undefined;
  #retry: Timer | undefined;
  #start: Timer | undefined;
  /** Raises the first round after startup to normal concurrency. */
  #expedite: (() => void) | undefined;
  /** Number of WAL files that existed when the checkpoint was written. */
  #named = 0;
  /** No round has succeeded yet. */
  #first = true;
  #closed = false;
  /** Start of the current run of failed rounds. */
  #failingSince: number | undefined;
  #isAlerted = false;
  /** Files were created or removed since the directory was last synced. */
  #directoryChanged = false;
  #footers: OpenSegment[] = [];
  /** Segments whose files are being written. */
  readonly #persisting = new Map<OpenSegment, Promise<void>>();

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#place = options.place;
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

  /** Waits for a write in progress to the files of a deleted segment. No further writes will follow. */
  async leaves(segment: OpenSegment): Promise<void> {
    await this.#persisting.get(segment)?.catch(() => {});
  }

  removedFiles(): void {
    this.#directoryChanged = true;
  }

  /** Called after each group: begins a round when it is time. */
  progress(): void {
    const { files, checkpointBytes } = this.#options;
    // appends would otherwise have to wait for the slow round
    if (this.#expedite !== undefined && !files.spare) this.#expedite();
    if (this.#running !== undefined || this.#retry !== undefined || this.#closed) return;
    if (this.#named !== files.made) this.#recordWalFiles();
    if (files.spare && (this.#start !== undefined || this.distance < checkpointBytes)) return;
    void this.run();
  }

  /**
   * Call after starting with a non-empty WAL. Begins a round once segment recovery has had time to run, or when the WAL
   * runs out of files.
   */
  runSoon(): void {
    // the previous process may have been killed before syncing the directory entries of files that it created, replaced
    // or removed
    this.#directoryChanged = true;
    this.#start = this.#options.clock.timer(STARTUP_DELAY_MS, () => {
      this.#start = undefined;
      void this.run();
    });
    this.progress();
  }

  /**
   * Records new WAL files in the checkpoint. Otherwise such a file could go missing with its data, and the next startup
   * would not notice.
   */
  #recordWalFiles(): void {
    this.#naming ??= this.#writeNames()
      // the next round writes another checkpoint
      .catch((error: unknown) => this.#options.logger.warn({ error }, 'a new file of the log is not in the checkpoint'))
      .finally(() => {
        this.#naming = undefined;
      });
  }

  async #writeNames(): Promise<void> {
    this.#named = this.#options.files.made;
    // the checkpoint's rows describe files written by a failed round, which a power failure could lose until the
    // directory is synced
    if (this.#directoryChanged) await this.#syncDirectory();
    await this.write(this.#place);
  }

  /** Retries now, because disk space may be available again. */
  kick(): void {
    // the caller has also reported the store as healthy, so a continuing failure must be reported again
    this.#isAlerted = false;
    this.#retry?.cancel();
    this.#retry = undefined;
    this.progress();
  }

  /** Runs one round. Never rejects: data that could not be synced stays in the WAL and is retried. */
  run(): Promise<void> {
    this.#start?.cancel();
    this.#start = undefined;
    this.#running ??= Promise.resolve(this.#naming)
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
    this.#retry?.cancel();
    this.#start?.cancel();
    this.#expedite?.();
    await this.#running;
    await this.#naming;
    const { table, wal } = this.#options;
    if (table.dirtyCount > CLOSE_LIMIT || wal.dead !== undefined) return;
    await this.#round();
    this.#retry?.cancel();
  }

  async #round(): Promise<void> {
    const { wal, table, files, logger } = this.#options;
    // nothing has been written since startup: the first write will go to the first granted file
    const place = wal.durable.sequence > 0 ? wal.durable : { ...wal.durable, sequence: files.firstGranted, offset: 0 };
    const failures: unknown[] = [];
    const dirty = table.takeDirty();
    const work = dirty[Symbol.iterator]();
    const persist = async (): Promise<void> => {
      for (const segment of work)
        try {
          const persisting = this.#persist(segment);
          this.#persisting.set(segment, persisting);
          await persisting;
        } catch (error) {
          if (!segment.deleted) table.touch(segment);
          failures.push(withPath(segment.log.path, error));
        } finally {
          this.#persisting.delete(segment);
        }
    };
    try {
      // after startup the backlog may be the whole WAL; one segment at a time leaves disk and threads for other work
      const workers = [persist()];
      const expedite = (): void => {
        while (workers.length < CONCURRENT) workers.push(persist());
      };
      if (this.#first && files.spare && !this.#closed) this.#expedite = expedite;
      else expedite();
      for (let turn = 0; turn < workers.length; turn++) await workers[turn];
      this.#expedite = undefined;
      if (dirty.length > 0) this.#directoryChanged = true;
      if (this.#directoryChanged) await this.#syncDirectory();
      if (failures.length > 0) throw failures[0];
      await this.#dropSealed();
      await this.write(place);
      await files.release(this.#place.sequence);
      wal.filesReleased();
      this.#succeeded();
    } catch (error) {
      this.#failed(error);
      logger.warn({ error }, 'the write-ahead log cannot be shortened yet: segment files are not synced');
      if (!this.#closed)
        this.#retry ??= this.#options.clock.timer(RETRY_MS, () => {
          this.#retry = undefined;
          void this.run();
        });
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
    this.#first = false;
    this.#failingSince = undefined;
    if (!this.#isAlerted) return;
    this.#isAlerted = false;
    this.#options.onTrouble(undefined);
  }

  #failed(error: unknown): void {
    const now = this.#options.clock.monotonic();
    this.#failingSince ??= now;
    if (this.#isAlerted || this.#closed || now - this.#failingSince < ALERT_AFTER_MS || isFull(error)) return;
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
    this.#named = files.made;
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

  /** Writes everything that is committed in a segment to its files and syncs them. */
  async #persist(segment: OpenSegment): Promise<void> {
    if (segment.deleted) return;
    const { log } = segment;
    const { writeBack, cache, fs, paths } = this.#options;
    const sealed = segment.sealed;
    const end = log.end;
    const bytes = log.bytes;
    const { count, lastPosition, maxTimestamp } = log.index;
    if (segment.corrupt === undefined) {
      await writeBack.drain(segment);
      if (!segment.mustRewrite && bytes > segment.synced.bytes)
        await cache.with(log.path, false, (file) => syncLog(segment, file));
      // checked afterwards: the sync of a descriptor that the cache was closing may have failed meanwhile
      if (segment.mustRewrite) await this.rewrite(segment);
      await this.#saveIndex(segment, count, sealed);
      segment.synced = { end, bytes, indexCount: count, lastIndexed: lastPosition, maxTimestamp };
    } else if (log.tail.isInLog) {
      // best effort: the remaining data may be useful to an operator, but must not hold up the WAL
      await writeBack.drain(segment).catch(() => log.tail.dropInLog());
    }
    if (sealed) {
      const state = segment.state ?? (await stateOf(fs, paths, segment.id));
      await replaceFile(fs, paths.of(segment.id, 'footer'), footerOf(segment, state));
      this.#footers.push(segment);
      return;
    }
    if (segment.state !== undefined && segment.state.length > INLINE_STATE_BYTES) {
      await replaceFile(fs, paths.of(segment.id, 'head'), footerOf(segment, segment.state));
      segment.state = undefined;
    }
    const { snapshot } = segment;
    if (snapshot !== undefined && snapshot.state.length > INLINE_STATE_BYTES) {
      await replaceFile(fs, paths.of(segment.id, 'snapshot'), footerOf(segment, snapshot.state, snapshot.at));
      segment.hasSnapshotFile = true;
      if (segment.snapshot === snapshot) segment.snapshot = undefined;
    }
  }

  /**
   * Rewrites from the WAL what a failed sync may have lost. The page cache may have marked those pages clean without
   * writing them.
   */
  async rewrite(segment: OpenSegment): Promise<void> {
    const { files, wal, logReads, cache, maxGroupBytes } = this.#options;
    const found = new Extents(segment.synced.bytes);
    let offset = segment.synced.end;
    try {
      await replay(
        logReads,
        files.from(this.#place.sequence),
        this.#place,
        maxGroupBytes,
        {
          entry: (header, body, file, place) => {
            if (header.kind !== KIND.append || header.number !== segment.number || header.offset !== offset) return;
            found.add(file, place, body.length);
            offset = splitBatches(body).next;
          },
          damaged: () => {},
          lost: () => {},
        },
        wal.durable.position,
      );
      if (offset < segment.log.end)
        throw new StorageError('IO_ERROR', `The write-ahead log has no data after offset ${offset}`, {
          where: `segment ${segment.id}`,
          retryable: true,
        });
      cache.forget(segment.log.path);
      await cache.with(segment.log.path, true, async (file) => {
        const scratch = Buffer.allocUnsafeSlow(Math.min(REWRITE_BYTES, found.end - segment.synced.bytes));
        for (let at = segment.synced.bytes; at < found.end; at += scratch.length) {
          const length = Math.min(scratch.length, found.end - at);
          await found.read(scratch, 0, at, length);
          await file.write(scratch.subarray(0, length), at);
        }
        await file.datasync();
      });
    } finally {
      found.clear();
    }
    segment.mustRewrite = false;
  }

  async #saveIndex(segment: OpenSegment, count: number, sync: boolean): Promise<void> {
    const { log } = segment;
    if (count === log.indexSaved && !(sync && count > 0)) return;
    const path = this.#options.paths.of(segment.id, 'index');
    await this.#options.cache.with(path, true, async (file) => {
      const from = log.indexSaved;
      if (from === 0) await file.write(encodeIndexHeader(segment.base), 0);
      const entries = log.index.encode(from).subarray(0, (count - from) * INDEX_ENTRY_BYTES);
      if (entries.length > 0) await file.write(entries, (from + 1) * INDEX_ENTRY_BYTES);
      if (sync) await file.datasync();
    });
    log.indexSaved = count;
  }

  /** Drops sealed segments from the table. Their footers are now durable, so the WAL is no longer needed for them. */
  async #dropSealed(): Promise<void> {
    const { table, fs, paths } = this.#options;
    const footers = this.#footers;
    this.#footers = [];
    const dropped: OpenSegment[] = [];
    for (const segment of footers) {
      if (table.get(segment.id) !== segment || segment.deleted) continue;
      // set first, whatever fails later: a row in the checkpoint would reopen the segment
      segment.hasFooter = true;
      // recovered meanwhile: the next round writes a footer with that epoch
      if (segment.dirty) continue;
      table.remove(segment);
      dropped.push(segment);
    }
    for (const { id, hasSnapshotFile } of dropped) {
      await removeFile(fs, paths.of(id, 'head'));
      if (hasSnapshotFile) await removeFile(fs, paths.of(id, 'snapshot'));
    }
  }
}

/** Whether the disk is full. That is reported elsewhere and clears on its own. */
function isFull(error: unknown): boolean {
  const { code, cause } = error as { code?: string; cause?: { code?: string } };
  return [code, cause?.code].some((one) => one === 'ENOSPC' || one === 'EDQUOT' || one === 'DISK_FULL');
}

/** Adds the path, which errors from file handles lack. */
function withPath(path: string, error: unknown): unknown {
  return error instanceof Error && !('path' in error) ? Object.assign(error, { path }) : error;
}

/**
 * A segment whose large state is not yet in a file is rebuilt from the WAL. A segment with a footer needs nothing else.
 */
function belongsInCheckpoint(segment: OpenSegment): boolean {
  return !segment.hasFooter && (segment.state?.length ?? 0) <= INLINE_STATE_BYTES;
}

function rowOf(segment: OpenSegment): SegmentRow {
  const { snapshot } = segment;
  return {
    id: segment.id,
    number: segment.number,
    nonce: segment.nonce,
    base: segment.base,
    epoch: segment.epoch,
    fencedEpoch: segment.fencedEpoch,
    ...segment.synced,
    ...(segment.state === undefined ? {} : { state: Buffer.from(segment.state).toString('base64') }),
    ...(segment.corrupt === undefined ? {} : { corrupt: segment.corrupt }),
    ...(segment.mayBeShort && { mayBeShort: true }),
    ...(segment.hasSnapshotFile && { hasSnapshotFile: true }),
    // a larger snapshot is in the WAL, after this checkpoint's position
    ...(snapshot !== undefined &&
      snapshot.state.length <= INLINE_STATE_BYTES && {
        snapshot: { at: snapshot.at, state: Buffer.from(snapshot.state).toString('base64') },
      }),
  };
}
