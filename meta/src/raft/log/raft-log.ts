import { join } from 'node:path';
import { type FileSystem, isDiskFull, StorageError } from '@robustmq/core';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { type Frame, type HardState, type LogView, readFrame, splitFrames } from '@robustmq/raft-core';
import { EntryIndex } from './entries.ts';
import { bodyOf, encodeRecord, isTornWrite, type LogPosition, readRecord, SECTOR_BYTES } from './record.ts';

export interface RaftLogOptions {
  readonly dir: string;
  readonly fs: FileSystem;
  /** A new file is started once the current one reaches this size. */
  readonly fileBytes?: number;
  /** Bytes retained for lagging members, even if this member no longer needs them. */
  readonly keepBytes?: number;
  /** Size of the in-memory cache of the latest entries. */
  readonly cacheBytes?: number;
}

interface LogFile {
  readonly path: string;
  /** Offset of the end of its last record. */
  bytes: number;
  /**
   * The file is zero-filled up to this offset. A write that does not extend the file is half as much work for the disk.
   */
  zeroedBytes: number;
  fd: number | undefined;
}

/** A record's location in its file, and its entries while they are cached. */
interface StoredRecord {
  readonly file: LogFile;
  readonly at: number;
  readonly bytes: number;
  readonly first: number;
  frames: readonly Frame[] | undefined;
}

const MIB = 1024 * 1024;
const FILE_NAME_PATTERN = /^\d{16}\.log$/;
const ZEROS = Buffer.alloc(MIB / 4);
export const REPLACE_MEMBER_HINT =
  'Remove this member from the cluster, and let it join again with an empty data directory: it gets a new id. It must never continue with a log that has lost entries that others rely on';

/**
 * One member's Raft log: entries and hard state, durable when a call returns. Calls block, since the thread has no
 * other work. After a call throws, the log must be closed and reopened.
 */
export class RaftLog implements Omit<LogView, 'snapshot'> {
  readonly #dir: string;
  readonly #disk: SyncFileSystem;
  readonly #limits: { readonly fileBytes: number; readonly keepBytes: number; readonly cacheBytes: number };
  /** Oldest first; the last one is written to. */
  readonly #files: LogFile[] = [];
  readonly #entries = new EntryIndex<StoredRecord>();
  /** Records whose entries are cached, oldest first. */
  readonly #cached: StoredRecord[] = [];
  #cachedBytes = 0;
  #hardState: HardState | undefined;
  #nextNumber = 1;
  #failure: StorageError | undefined;

  private constructor(options: RaftLogOptions, disk: SyncFileSystem) {
    const { dir, fileBytes = 16 * MIB, keepBytes = 64 * MIB, cacheBytes = 16 * MIB } = options;
    this.#dir = dir;
    this.#disk = disk;
    this.#limits = { fileBytes, keepBytes, cacheBytes };
  }

  /**
   * Reads the whole log and truncates any unsynced tail.
   * @throws CORRUPT if synced data is damaged or missing, in which case this member must be replaced; FORMAT_TOO_NEW
   */
  static async open(options: RaftLogOptions): Promise<RaftLog> {
    const { dir, fs } = options;
    const module: { createSyncFileSystem(options: unknown): SyncFileSystem | Promise<SyncFileSystem> } = await import(
      fs.worker.module
    );
    const log = new RaftLog(options, await module.createSyncFileSystem(fs.worker.options));
    await fs.mkdir(dir);
    const names = (await fs.readdir(dir)).filter((name) => FILE_NAME_PATTERN.test(name)).sort();
    for (const name of names) await log.#replay(fs, name, name === names.at(-1));
    await fs.syncDirectory(dir);
    return log;
  }

  /** Undefined if no hard state has ever been stored. */
  get hardState(): HardState | undefined {
    return this.#hardState;
  }

  first(): number {
    return this.#entries.before.index + 1;
  }

  last(): number {
    return this.#entries.last;
  }

  term(index: number): number | 'cut' | 'missing' {
    return this.#entries.term(index);
  }

  entries(from: number, to: number, maxBytes: number): readonly Frame[] | 'cut' | 'missing' {
    if (from < this.first()) return 'cut';
    if (to > this.last() + 1) return 'missing';
    const found: Frame[] = [];
    let bytes = 0;
    for (let at = this.#entries.find(from), next = from; next < to; at++) {
      const run = this.#entries.runs[at];
      if (run === undefined) break;
      const end = Math.min(run.last + 1, to);
      for (const frame of this.#framesOf(run.where).slice(next - run.where.first, end - run.where.first)) {
        bytes += frame.length;
        if (found.length > 0 && bytes > maxBytes) return found;
        found.push(frame);
      }
      next = end;
    }
    return found;
  }

  /**
   * Appends the frames, replacing any existing entries at or after the first one's index. Hard state that needs no sync
   * is written with the next record.
   */
  append(frames: readonly Frame[], hardState: HardState | undefined, mustSync: boolean): void {
    this.#throwIfFailed();
    this.#hardState = hardState ?? this.#hardState;
    const [first] = frames;
    if (first === undefined && !mustSync) return;
    const index = first === undefined ? this.last() : readFrame(first).index - 1;
    const term = this.term(index);
    if (typeof term === 'string') throw new Error(`entry ${index + 1} does not follow: entry ${index} is ${term}`);
    this.#write({ index, term }, frames);
  }

  /** Resets the log to start after this entry, which is the position of a received snapshot. */
  restart(index: number, term: number, hardState: HardState): void {
    this.#throwIfFailed();
    this.#hardState = hardState;
    this.#write({ index, term }, []);
  }

  /**
   * Called when this member no longer needs entries up to `index`. Deletes old files, except those retained for other
   * members.
   */
  release(index: number): void {
    this.#throwIfFailed();
    let bytes = this.#files.reduce((sum, file) => sum + file.bytes, 0);
    for (let [oldest] = this.#files; oldest !== undefined && this.#files.length > 1; [oldest] = this.#files) {
      const { runs } = this.#entries;
      bytes -= oldest.bytes;
      let count = 0;
      if (runs[0]?.where.file === oldest) {
        if (bytes < this.#limits.keepBytes) return;
        while (runs[count]?.where.file === oldest) count++;
        if ((runs[count - 1]?.last ?? 0) > index) return;
      }
      const { path } = oldest;
      this.#io(() => this.#disk.unlink(path));
      this.#closeFile(oldest);
      this.#files.shift();
      this.#entries.drop(count);
    }
  }

  close(): void {
    for (const file of this.#files) this.#closeFile(file);
    this.#failure ??= new StorageError('CLOSED', 'the log of this member is closed');
  }

  // ---- writing

  #write(follows: LogPosition, frames: readonly Frame[]): void {
    const number = this.#nextNumber;
    const hardState = this.#hardState ?? { term: 0, vote: 0, commit: 0 };
    const record = encodeRecord({ number, hardState, follows }, frames);
    let file = this.#files.at(-1);
    const isNew = file === undefined || file.bytes >= this.#limits.fileBytes;
    if (file === undefined || isNew) {
      file = { path: join(this.#dir, `${`${number}`.padStart(16, '0')}.log`), bytes: 0, zeroedBytes: 0, fd: undefined };
      this.#files.push(file);
    }
    const { path, bytes: at } = file;
    const end = at + record.length;
    const extendsFile = end > file.zeroedBytes;
    const ahead = ZEROS.subarray(0, Math.ceil(this.#limits.fileBytes / SECTOR_BYTES) * SECTOR_BYTES);
    this.#io(() => {
      if (isNew) file.fd = this.#disk.open(path, 'wx+ds');
      this.#disk.writev(this.#open(file), extendsFile ? [record, ahead] : [record], at);
      if (isNew) this.#disk.syncDirectory(this.#dir);
    });
    if (extendsFile) file.zeroedBytes = end + ahead.length;
    this.#nextNumber++;
    this.#add(file, at, record.length, follows, splitFrames(bodyOf(record)));
  }

  #add(file: LogFile, at: number, bytes: number, follows: LogPosition, frames: readonly Frame[]): void {
    file.bytes = at + bytes;
    this.#entries.truncateAfter(follows);
    const stored: StoredRecord = { file, at, bytes, first: follows.index + 1, frames: undefined };
    this.#entries.add(frames, stored);
    if (frames.length > 0) this.#cache(stored, frames);
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  #io<T>(work: () => T): T {
    try {
      return work();
    } catch (cause) {
      this.#failure = isDiskFull(cause)
        ? new StorageError('DISK_FULL', 'no space left for the log of this member', {
            where: this.#dir,
            cause,
            hint: 'Free space on the disk, but delete nothing under raft/',
          })
        : new StorageError('IO_ERROR', 'a disk operation on the Raft log of this member failed', {
            where: this.#dir,
            cause,
            hint: 'Check the disk and its mount',
          });
      throw this.#failure;
    }
  }

  // ---- reading

  #framesOf(stored: StoredRecord): readonly Frame[] {
    if (stored.frames !== undefined) return stored.frames;
    const { file, at, bytes } = stored;
    const buffer = Buffer.allocUnsafe(bytes);
    this.#io(() => this.#disk.read(this.#open(file), buffer, at));
    const record = readRecord(buffer, 0);
    if (record === undefined) throw damagedLog(file.path, `the record at byte ${at}`);
    return this.#cache(stored, splitFrames(record.body));
  }

  #cache(stored: StoredRecord, frames: readonly Frame[]): readonly Frame[] {
    stored.frames = frames;
    this.#cached.push(stored);
    this.#cachedBytes += stored.bytes;
    while (this.#cachedBytes > this.#limits.cacheBytes) {
      const oldest = this.#cached.shift();
      if (oldest === undefined) break;
      this.#cachedBytes -= oldest.bytes;
      oldest.frames = undefined;
    }
    return frames;
  }

  #open(file: LogFile): number {
    file.fd ??= this.#disk.open(file.path, file === this.#files.at(-1) ? 'r+ds' : 'r');
    return file.fd;
  }

  #closeFile(file: LogFile): void {
    if (file.fd !== undefined) this.#disk.close(file.fd);
    file.fd = undefined;
  }

  // ---- opening

  async #replay(fs: FileSystem, name: string, isLast: boolean): Promise<void> {
    const path = join(this.#dir, name);
    const handle = await fs.open(path, isLast ? 'r+' : 'r');
    try {
      const buffer = Buffer.allocUnsafe(await handle.size());
      await handle.read(buffer, 0, buffer.length, 0);
      if (this.#files.length === 0) this.#nextNumber = Number.parseInt(name, 10);
      else if (this.#nextNumber !== Number.parseInt(name, 10)) throw damagedLog(path, 'something is missing before it');
      const file: LogFile = { path, bytes: 0, zeroedBytes: 0, fd: undefined };
      this.#files.push(file);
      let lastAt = 0;
      for (
        let record = readRecord(buffer, 0);
        record?.number === this.#nextNumber;
        record = readRecord(buffer, file.bytes)
      ) {
        const { at, end, hardState, follows, body } = record;
        lastAt = at;
        this.#hardState = hardState;
        this.#nextNumber++;
        this.#add(file, at, end - at, follows, splitFrames(body));
      }
      if (!isLast) return;
      if (!isTornWrite(buffer, file.bytes)) throw damagedLog(path, `what follows byte ${file.bytes}`);
      // an earlier sync may have failed, leaving data only in the page cache, so rewrite the last record before relying
      // on it
      await handle.write(buffer.subarray(lastAt, file.bytes), lastAt);
      await handle.truncate(file.bytes);
      await handle.datasync();
    } finally {
      await handle.close();
    }
  }
}

export function damagedLog(path: string, what: string): StorageError {
  return new StorageError('CORRUPT', `the log of this member is damaged: ${what}`, {
    where: path,
    hint: REPLACE_MEMBER_HINT,
  });
}
