import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { Blocks } from '../buffer/blocks.ts';
import type { FileGrant, WorkerStart } from './channel.ts';
import { GROUP_HEADER_BYTES, groupFileBytes, HeaderWriter, SECTOR_BYTES } from './frames.ts';

/**
 * Size of the steps in which the file is zero-filled ahead of the log: small enough to keep stalls short, large enough
 * to amortize the cost.
 */
export const ZERO_BYTES: number = 1024 * 1024;

const LARGE_GROUP_BYTES = 64 * 1024;

/** No file is available (`detail` is undefined), or the disk is full (`detail` has the reason). Nothing was written. */
export class NoSpaceError extends Error {
  readonly detail: string | undefined;

  constructor(detail?: string) {
    super('no space for the next group');
    this.detail = detail;
  }
}

export interface CompletedFile {
  readonly sequence: number;
  readonly zeroedBytes: number;
}

/** Appends groups to WAL files. It blocks, so it runs only in the worker and in tests. */
export class GroupWriter {
  readonly #fs: SyncFileSystem;
  readonly #start: WorkerStart;
  readonly #blocks: Blocks;
  readonly #header = new HeaderWriter();
  readonly #padding = new Uint8Array(SECTOR_BYTES);
  readonly #zeros = new Uint8Array(ZERO_BYTES);
  readonly #granted: FileGrant[] = [];
  #file: { readonly fd: number; readonly grant: FileGrant; zeroed: number } | undefined;
  #completed: CompletedFile | undefined;
  #address = 0;
  #position: number;
  /** The end of what is durable; below #position after a failure. */
  #end: number;
  #offset = 0;
  #sequence = 0;
  #leaveThrough = 0;

  constructor(fs: SyncFileSystem, start: WorkerStart) {
    this.#fs = fs;
    this.#start = start;
    this.#blocks = new Blocks(start.buffer);
    this.#position = start.position;
    this.#end = start.position;
  }

  get end(): number {
    return this.#end;
  }

  get offset(): number {
    return this.#offset;
  }

  get sequence(): number {
    return this.#sequence;
  }

  grant(file: FileGrant): void {
    this.#granted.push(file);
  }

  leave(sequence: number): void {
    this.#leaveThrough = sequence;
  }

  resume(position: number, address: number): void {
    // the main thread has retired every file that it granted before it learned of the failure
    this.#granted.length = 0;
    this.#position = position;
    this.#address = address;
  }

  /** The file that was completed since the last call, if any. */
  takeCompleted(): CompletedFile | undefined {
    const completed = this.#completed;
    this.#completed = undefined;
    return completed;
  }

  /**
   * Ensures that a file is open and that blocks are allocated for the group.
   * @throws NoSpaceError, or a file system error
   */
  ensureSpace(bytes: number): void {
    const needed = groupFileBytes(bytes);
    const isLeaving = this.#sequence <= this.#leaveThrough && this.#granted.length > 0;
    if (this.#file === undefined || isLeaving || this.#offset + needed > this.#start.fileBytes) {
      const next = this.#granted[0];
      if (next === undefined) throw new NoSpaceError();
      const fd = this.#mapNoSpace(() => this.#open(next));
      this.#granted.shift();
      if (this.#file !== undefined) {
        this.#completed = { sequence: this.#file.grant.sequence, zeroedBytes: this.#file.zeroed };
        this.#fs.close(this.#file.fd);
      }
      this.#file = { fd, grant: next, zeroed: next.zeroedBytes };
      this.#offset = 0;
      this.#sequence = next.sequence;
    }
    // a large group extends the file itself: zero-filling first would cost more than the file system's journal commit
    if (needed < LARGE_GROUP_BYTES) this.#zeroAhead(this.#offset + needed);
  }

  /** Writes the next `bytes` of the ring as one group, which is durable on return. */
  write(bytes: number): void {
    if (this.#file === undefined) throw new Error('no file is open: call ensureSpace first');
    this.#header.group({
      generation: this.#start.generation,
      fileSequence: this.#sequence,
      start: this.#position,
      previousEnd: this.#end,
      bytes,
    });
    const total = groupFileBytes(bytes);
    const pieces: Uint8Array[] = [this.#header.bytes];
    let address = this.#address;
    for (let left = bytes; left > 0;) {
      const run = this.#blocks.runAt(address, left);
      pieces.push(this.#blocks.bytes.subarray(address, address + run));
      address = this.#blocks.after(address, run);
      left -= run;
    }
    const padding = total - GROUP_HEADER_BYTES - bytes;
    if (padding > 0) pieces.push(this.#padding.subarray(0, padding));
    // nothing at this offset was ever acknowledged, so a group that ran out of space can be rewritten here
    const { fd } = this.#file;
    this.#mapNoSpace(() => this.#fs.writev(fd, pieces, this.#offset));
    this.#offset += total;
    this.#file.zeroed = Math.max(this.#file.zeroed, this.#offset);
    this.#address = address;
    this.#position += bytes;
    this.#end = this.#position;
  }

  /** Stops using the current file for good: after a failed write, the content of its pages is unknown. */
  abandonFile(): void {
    if (this.#file === undefined) return;
    try {
      this.#fs.close(this.#file.fd);
    } catch {
      // the file has already failed
    }
    this.#file = undefined;
    this.#granted.length = 0;
  }

  close(): void {
    if (this.#file !== undefined) this.#fs.close(this.#file.fd);
    this.#file = undefined;
  }

  #open(grant: FileGrant): number {
    if (grant.zeroedBytes > 0) return this.#fs.open(grant.path, 'r+ds');
    let fd: number;
    try {
      fd = this.#fs.open(grant.path, 'wx+ds');
    } catch (error) {
      // the file was created before a crash, and is empty
      if ((error as { code?: string }).code !== 'EEXIST') throw error;
      fd = this.#fs.open(grant.path, 'r+ds');
    }
    try {
      this.#fs.syncDirectory(this.#start.dir);
    } catch (error) {
      this.#fs.close(fd);
      throw error;
    }
    return fd;
  }

  /**
   * Zero-fills the file up to at least `end`. Overwriting allocated blocks takes one disk write, whereas extending the
   * file also waits for the file system's journal.
   */
  #zeroAhead(end: number): void {
    const file = this.#file;
    if (file === undefined) return;
    while (file.zeroed < end) {
      const bytes = Math.min(ZERO_BYTES, Math.max(this.#start.fileBytes - file.zeroed, SECTOR_BYTES));
      this.#mapNoSpace(() => this.#fs.writev(file.fd, [this.#zeros.subarray(0, bytes)], file.zeroed));
      file.zeroed += bytes;
    }
  }

  #mapNoSpace<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      const { code, message } = error as { code?: string; message: string };
      if (code === 'ENOSPC' || code === 'EDQUOT') throw new NoSpaceError(message);
      throw error;
    }
  }
}
