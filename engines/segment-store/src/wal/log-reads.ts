import { type FileHandle, type FileSystem, StorageError } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import { isMissing } from '../durable-file.ts';

/** WAL files that are open for reading, with one reference-counted handle each. */
export class LogReads {
  readonly #fs: FileSystem;
  readonly #files = new Map<string, LogFile>();
  readonly #closing = new Set<Promise<void>>();

  constructor(fs: FileSystem) {
    this.#fs = fs;
  }

  get open(): number {
    return this.#files.size;
  }

  /** Returns the file with one reference held for the caller; `undefined` if it does not exist. */
  async file(path: string): Promise<LogFile | undefined> {
    const handle = this.#files.has(path) ? undefined : await this.#open(path);
    // the file may have been opened concurrently
    const known = this.#files.get(path);
    if (known !== undefined) {
      known.hold();
      await handle?.close();
      return known;
    }
    if (handle === undefined) return undefined;
    const file = new LogFile(path, handle, () => {
      if (this.#files.get(path) === file) this.#files.delete(path);
      const closing = handle.close().catch(() => {});
      this.#closing.add(closing);
      void closing.then(() => this.#closing.delete(closing));
    });
    this.#files.set(path, file);
    return file;
  }

  /** Closes all files regardless of references, after reads in progress have finished. */
  async close(): Promise<void> {
    await Promise.all([...this.#files.values()].map((file) => file.end()));
    await Promise.all(this.#closing);
  }

  async #open(path: string): Promise<FileHandle | undefined> {
    try {
      return await this.#fs.open(path, 'r');
    } catch (error) {
      if (isMissing(error)) return undefined;
      throw error;
    }
  }
}

/** One WAL file. Its content may be overwritten as soon as the checkpoint no longer needs it. */
export class LogFile {
  readonly path: string;
  readonly #handle: FileHandle;
  readonly #onUnused: () => void;
  #holders = 1;
  #reading = 0;
  #ended = false;
  readonly #idle = new Condition();

  constructor(path: string, handle: FileHandle, onUnused: () => void) {
    this.path = path;
    this.#handle = handle;
    this.#onUnused = onUnused;
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    this.#holders--;
    this.#closeIfUnused();
  }

  size(): Promise<number> {
    return this.#handle.size();
  }

  /** Returns the number of bytes read, which is less than `length` only at the end of the file. */
  async read(into: Uint8Array, intoOffset: number, length: number, position: number): Promise<number> {
    // a closed handle's descriptor may already belong to another file
    if (this.#ended) throw new StorageError('CLOSED', 'The file of the log was closed', { where: this.path });
    this.#reading++;
    try {
      return await this.#handle.read(into, intoOffset, length, position);
    } finally {
      this.#reading--;
      this.#closeIfUnused();
    }
  }

  async end(): Promise<void> {
    this.#holders = 0;
    this.#closeIfUnused();
    if (!this.#ended) await this.#idle.wait();
  }

  #closeIfUnused(): void {
    if (this.#holders > 0 || this.#reading > 0 || this.#ended) return;
    this.#ended = true;
    this.#onUnused();
    this.#idle.notifyAll();
  }
}
