import type { FileSystem } from '@robustmq/core';
import { encodePrepared } from './frames.ts';

export interface PreparerOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  readonly fileBytes: number;
  /** Free space that must be left when a file has been prepared. */
  readonly reserveBytes: number;
}

/**
 * Size of the pieces in which a file is zeroed. Each piece is synced separately, because a WAL write waits for earlier
 * writes on the same disk, which takes a millisecond or two at this size. Smaller pieces would fragment the file in the
 * page cache and slow down every later WAL write.
 */
const PIECE_BYTES = 1024 * 1024;
const TEMPORARY_SUFFIX = '.new';

/**
 * Preallocates WAL files so that writes need no new blocks. A write that extends a file waits for the file system's
 * journal, which in turn waits for all other new data on the disk. A file gets its final name only once it is fully
 * zeroed and synced.
 */
export class FilePreparer {
  readonly #options: PreparerOptions;
  #running: Promise<boolean> | undefined;
  #stopped = false;

  constructor(options: PreparerOptions) {
    this.#options = options;
  }

  get fileBytes(): number {
    return this.#options.fileBytes;
  }

  get busy(): boolean {
    return this.#running !== undefined;
  }

  /**
   * Prepares one file at a time.
   * @returns false, after removing any partial file, if space is short, an error occurred or the preparer was stopped
   */
  prepare(path: string): Promise<boolean> {
    if (this.#running !== undefined) throw new Error('a file is being prepared already');
    this.#running = this.#prepare(path)
      .catch(() => false)
      .finally(() => {
        this.#running = undefined;
      });
    return this.#running;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  async #prepare(path: string): Promise<boolean> {
    const { fs, dir, fileBytes, reserveBytes } = this.#options;
    if (this.#stopped || (await fs.freeBytes(dir)) < 2 * fileBytes + reserveBytes) return false;
    const temporary = path + TEMPORARY_SUFFIX;
    try {
      if (!(await this.#zero(temporary))) {
        await fs.unlink(temporary);
        return false;
      }
      await fs.rename(temporary, path);
      await fs.syncDirectory(dir);
      return true;
    } catch {
      // remove the file under either name: it would stay unused until the next startup, and a retry creates another
      for (const name of [temporary, path]) await fs.unlink(name).catch(() => {});
      return false;
    }
  }

  async #zero(path: string): Promise<boolean> {
    const { fs, fileBytes } = this.#options;
    const zeros = Buffer.alloc(Math.min(PIECE_BYTES, fileBytes));
    const file = await fs.open(path, 'w+');
    try {
      for (let at = 0; at < fileBytes; at += zeros.length) {
        if (this.#stopped) return false;
        const bytes = zeros.subarray(0, Math.min(zeros.length, fileBytes - at));
        await file.write(bytes, at);
        await file.datasync();
      }
      await file.write(encodePrepared(), 0);
      await file.datasync();
      return true;
    } finally {
      await file.close();
    }
  }
}

/** Whether the file is a leftover of a preparation that a crash interrupted. */
export function isUnfinished(name: string): boolean {
  return name.endsWith(`.wal${TEMPORARY_SUFFIX}`);
}
