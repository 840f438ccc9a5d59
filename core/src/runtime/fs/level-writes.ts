import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileSystem } from '../world.ts';
import { nodeFileSystem } from './node-file-system.ts';

export interface LevelWritesOptions {
  readonly platform?: NodeJS.Platform;
  /** Used only to sync; LevelDB does its own I/O. */
  readonly fs?: FileSystem;
}

/**
 * Adds what LevelDB's `sync: true` leaves out: it does not sync the directory entry of a new log file, and on macOS it
 * leaves the data in the drive's cache. All writes to the database must go through one instance.
 */
export class LevelWrites {
  readonly #dir: string;
  readonly #platform: NodeJS.Platform;
  readonly #fs: FileSystem;
  /** The newest log whose name is durable, and its size after the last write. */
  #log: { readonly name: string; readonly bytes: number } | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(dir: string, { platform = process.platform, fs = nodeFileSystem }: LevelWritesOptions = {}) {
    this.#dir = dir;
    this.#platform = platform;
    this.#fs = fs;
  }

  /** Runs one write at a time. If that is a batch with `sync: true`, it is durable when this resolves. */
  run(write: () => unknown): Promise<void> {
    const written = this.#last.then(async () => {
      await write();
      if (this.#platform !== 'win32') await this.#syncLogName();
      if (this.#platform === 'darwin') await this.#flushDrive();
    });
    this.#last = written.catch(() => {
      this.#log = undefined;
    });
    return written;
  }

  /** A batch goes to one log, so if the known one has grown, there is no need to list thousands of files. */
  async #syncLogName(): Promise<void> {
    const before = this.#log;
    this.#log = before && (await this.#measure(before.name));
    if (before && this.#log && this.#log.bytes > before.bytes) return;
    const logs = (await this.#fs.readdir(this.#dir)).filter((name) => /^\d+\.log$/.test(name));
    const [newest] = logs.sort((a, b) => Number.parseInt(b, 10) - Number.parseInt(a, 10));
    await this.#fs.syncDirectory(this.#dir);
    this.#log = newest === undefined ? undefined : await this.#measure(newest);
  }

  async #measure(name: string): Promise<{ readonly name: string; readonly bytes: number } | undefined> {
    const found = await stat(join(this.#dir, name)).catch(() => undefined);
    return found && { name, bytes: found.size };
  }

  /**
   * Node's sync is F_FULLFSYNC on macOS, which flushes the cache for every file on the drive. Any file will do except
   * `LOCK`: closing it drops the lock.
   */
  async #flushDrive(): Promise<void> {
    const file = await this.#fs.open(join(this.#dir, 'CURRENT'), 'r');
    try {
      await file.datasync();
    } finally {
      await file.close();
    }
  }
}
