import { dirname } from 'node:path';
import type { FileHandle, FileSystem } from '@robustmq/core';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';

/** An in-memory file system whose steps are recorded, and can be failed or blocked. Reads are not recorded. */
export class MemoryDisk {
  readonly files: Map<string, Buffer> = new Map();
  readonly directories: Set<string> = new Set();
  readonly calls: string[] = [];
  /** The path of each existing file that was opened. */
  readonly opened: string[] = [];
  /** The number of handles not yet closed. */
  openHandles = 0;
  /** The reported free space in bytes. */
  free: number = 2 ** 40;
  /** Called before each step; a returned value is thrown. */
  fault: (call: string) => unknown = () => undefined;
  /** Called before a file is opened for reading or a directory is listed; a returned value is thrown. */
  unreadable: (path: string) => unknown = () => undefined;
  /** Called before each step, which waits for the returned promise. */
  hold: (call: string) => Promise<unknown> | undefined = () => undefined;

  readonly fs: FileSystem = {
    open: async (path: string, flags: string) => {
      if (flags === 'r') this.#checkReadable(path);
      if (flags === 'w+' || flags === 'wx+') {
        await this.#step(`create ${path}`);
        this.files.set(path, Buffer.alloc(0));
      } else if (!this.files.has(path)) throw errorWithCode('ENOENT');
      else this.opened.push(path);
      return this.#handle(path);
    },
    rename: async (from: string, to: string) => {
      await this.#step(`rename ${to}`);
      this.files.set(to, this.files.get(from) ?? Buffer.alloc(0));
      this.files.delete(from);
    },
    unlink: async (path: string) => {
      await this.#step(`unlink ${path}`);
      if (!this.files.delete(path)) throw errorWithCode('ENOENT');
    },
    readdir: async (path: string) => {
      this.#checkReadable(path);
      const names = [...this.files.keys()]
        .filter((one) => dirname(one) === path)
        .map((one) => one.slice(path.length + 1));
      if (names.length === 0 && !this.directories.has(path)) throw errorWithCode('ENOENT');
      return names;
    },
    mkdir: async (path: string) => {
      if (this.directories.has(path)) return;
      await this.#step(`mkdir ${path}`);
      this.directories.add(path);
    },
    freeBytes: async () => this.free,
    syncDirectory: (path: string) => this.#step(`syncDirectory ${path}`),
    // for a log that is written without a thread: see `memory-engine.ts`
    worker: { module: new URL('./scripted-disk.ts', import.meta.url).href, options: this.#syncFileSystem() },
  };

  #handle(path: string): FileHandle {
    this.openHandles++;
    const now = (): Buffer => this.files.get(path) ?? Buffer.alloc(0);
    return {
      read: async (into: Uint8Array, at: number, length: number, position: number) =>
        now().copy(into, at, position, position + length),
      write: async (bytes: Uint8Array, position: number) => {
        await this.#step(`write ${path}`);
        this.#put(path, bytes, position);
      },
      datasync: () => this.#step(`sync ${path}`),
      truncate: () => Promise.reject(new Error('MemoryDisk does not implement truncate')),
      size: async () => now().length,
      close: async () => void this.openHandles--,
    };
  }

  /**
   * Returns the synchronous view of the same files that the log's worker uses. Its steps are also recorded and can
   * fail.
   */
  #syncFileSystem(): SyncFileSystem {
    const paths: string[] = [];
    const of = (fd: number): string => paths[fd] ?? '';
    return {
      open: (path, flags) => {
        const exists = this.files.has(path);
        if (flags.startsWith('wx') ? exists : !exists) throw errorWithCode(exists ? 'EEXIST' : 'ENOENT');
        if (!exists) {
          this.#stepSync(`create ${path}`);
          this.files.set(path, Buffer.alloc(0));
        }
        return paths.push(path) - 1;
      },
      read: (fd, into, position) => (this.files.get(of(fd)) ?? Buffer.alloc(0)).copy(into, 0, position),
      writev: (fd, buffers, position) => {
        this.#stepSync(`write ${of(fd)}`);
        this.#put(of(fd), Buffer.concat(buffers), position);
      },
      datasync: () => {},
      close: () => {},
      rename: () => {},
      unlink: () => {},
      syncDirectory: (path) => this.#stepSync(`syncDirectory ${path}`),
    };
  }

  #put(path: string, bytes: Uint8Array, position: number): void {
    const before = this.files.get(path) ?? Buffer.alloc(0);
    if (position + bytes.length <= before.length) return void before.set(bytes, position);
    const after = Buffer.alloc(position + bytes.length);
    before.copy(after);
    after.set(bytes, position);
    this.files.set(path, after);
  }

  #checkReadable(path: string): void {
    const thrown = this.unreadable(path);
    if (thrown !== undefined) throw thrown;
  }

  #stepSync(call: string): void {
    this.calls.push(call);
    const thrown = this.fault(call);
    if (thrown !== undefined) throw thrown;
  }

  /** Returns the state that a kill -9 at this moment would leave. */
  copy(): MemoryDisk {
    const other = new MemoryDisk();
    for (const [path, bytes] of this.files) other.files.set(path, Buffer.from(bytes));
    for (const path of this.directories) other.directories.add(path);
    return other;
  }

  async #step(call: string): Promise<void> {
    this.calls.push(call);
    await this.hold(call);
    const thrown = this.fault(call);
    if (thrown !== undefined) throw thrown;
  }
}

export function errorWithCode(code: string): Error {
  return Object.assign(new Error(code), { code });
}
