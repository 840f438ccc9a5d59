import type { FileHandle, FileSystem } from '@robustmq/core';
import { partsToWrite } from './holes.ts';

/**
 * A file system that turns zeros written at the end of a file into a hole, so gigabytes of them cost no space or time.
 */
export function sparseFileSystem(inner: FileSystem): FileSystem {
  return {
    open: async (path, flags) => new SparseFile(await inner.open(path, flags)),
    rename: (from, to) => inner.rename(from, to),
    unlink: (path) => inner.unlink(path),
    readdir: (path) => inner.readdir(path),
    mkdir: (path) => inner.mkdir(path),
    syncDirectory: (path) => inner.syncDirectory(path),
    freeBytes: (path) => inner.freeBytes(path),
    worker: {
      module: new URL(import.meta.url.endsWith('.ts') ? './sparse-sync.ts' : './sparse-sync.js', import.meta.url).href,
      options: inner.worker,
    },
  };
}

class SparseFile implements FileHandle {
  readonly #inner: FileHandle;

  constructor(inner: FileHandle) {
    this.#inner = inner;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    const size = await this.#inner.size();
    for (const { from, to } of partsToWrite(bytes, position, size))
      await this.#inner.write(bytes.subarray(from, to), position + from);
  }

  read(into: Uint8Array, intoOffset: number, length: number, position: number): Promise<number> {
    return this.#inner.read(into, intoOffset, length, position);
  }

  datasync(): Promise<void> {
    return this.#inner.datasync();
  }

  truncate(length: number): Promise<void> {
    return this.#inner.truncate(length);
  }

  size(): Promise<number> {
    return this.#inner.size();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}
