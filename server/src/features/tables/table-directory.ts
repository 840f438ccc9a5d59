import { rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type BlobStore, type Clock, isStorageError, type Random, StorageError } from '@robustmq/core';
import { Semaphore, settlesWithin } from '@robustmq/core/internal/runtime';
import type { TableStore } from '@robustmq/tables';
import { directoryStore } from '../snapshots/directory-store.ts';

/** A call to a hung network mount blocks a thread of the pool that the log's disk writes also need. */
const CALLS_AT_ONCE = 2;
const TIMEOUT_MS = 60_000;
const MAX_PUT_ATTEMPTS = 5;

/** Stores tables in a directory. As in a bucket, a folder exists only while it has files. */
export class TableDirectory implements TableStore {
  readonly url: string;
  readonly readerConfig: TableStore['readerConfig'] = {};
  readonly #files: BlobStore;
  readonly #clock: Clock;
  readonly #calls = new Semaphore(CALLS_AT_ONCE);

  constructor(root: string, { clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.url = root;
    this.#clock = clock;
    this.#files = directoryStore(root, random, {
      noun: 'table',
      pruneCommand: 'table drop',
      folderMode: () => inheritedMode(root),
    });
  }

  put(name: string, bytes: Uint8Array): Promise<void> {
    return this.#limited(async () => {
      for (let attempt = 1; ; attempt++)
        try {
          return await this.#files.put(name, bytes);
        } catch (error) {
          // a delete on any node may remove the folder before the file is in it
          if (!isFolderMissing(error) || attempt === MAX_PUT_ATTEMPTS) throw error;
        }
    });
  }

  get(name: string, maxBytes: number): Promise<Uint8Array | undefined> {
    return this.#limited(() => this.#files.get(name, maxBytes));
  }

  list(folder: string): Promise<string[]> {
    return this.#limited(() => this.#files.list(folder));
  }

  delete(name: string): Promise<void> {
    return this.#limited(async () => {
      await this.#files.delete(name);
      try {
        for (let folder = dirname(name); folder !== '.'; folder = dirname(folder)) await rmdir(join(this.url, folder));
      } catch {
        // the folder has other files, or another delete has removed it
      }
    });
  }

  /** A call that times out keeps its place until it really ends. If it has not started by then, it never does. */
  async #limited<T>(call: () => Promise<T>): Promise<T> {
    const waiting = new AbortController();
    const result = this.#calls.run(call, waiting.signal);
    if (await settlesWithin(this.#clock, TIMEOUT_MS, result)) return await result;
    waiting.abort();
    throw new StorageError('IO_ERROR', `the table directory has not responded for ${TIMEOUT_MS / 1000} s`, {
      where: this.url,
      retryable: true,
      outcome: 'unknown',
      hint: 'Check the disk or the network mount of tables.dir',
    });
  }
}

/**
 * The directory's group has the same access to the tables as to the directory, so an operator can admit readers. Other
 * users have none, because most directories are readable by everyone without anyone having decided so.
 */
async function inheritedMode(root: string): Promise<number> {
  // if the directory is unusable, the write reports it
  const found = await stat(root).catch(() => undefined);
  return 0o700 | ((found?.mode ?? 0) & 0o2070);
}

function isFolderMissing(error: unknown): boolean {
  // the directory store passes on the file system's error as the cause
  return isStorageError(error) && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
}
