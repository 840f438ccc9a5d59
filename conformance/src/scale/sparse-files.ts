import type { FileHandle, FileSystem } from '@robustmq/core';
import { partsToWrite } from './holes.ts';

/**
 * A file system that turns zeros written at the end of a file into a hole, so gigabytes of them cost no space or time.
 */
export function sparseFileSystem(under: FileSystem): FileSystem {
  return {
    open: async (path, flags) => new SparseFile(await under.open(path, flags)),
    rename: (from, to) => under.rename(from, to),
    unlink: (path) => under.unlink(path),
    readdir: (path) => under.readdir(path),
    mkdir: (path) => under.mkdir(path),
    syncDirectory: (path) => under.syncDirectory(path),
    freeBytes: (path) => under.freeBytes(path),
    worker: {
      module: new URL(import.meta.url.endsWith('.ts') ? './sparse-sync.ts' : './sparse-sync.js', import.meta.url).href,
      options: under.worker,
    },
  };
}

class SparseFile implements FileHandle {
  readonly #under: FileHandle;

  constructor(under: FileHandle) {
    this.#under = under;
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    const size = await this.#under.size();
    for (const { from, to } of partsToWrite(bytes, position, size))
      await this.#under.write(bytes.subarray(from, to), position + from);
  }

  read(into: Uint8Array, intoOffset: number, length: number, position: number): Promise<number> {
    return this.#under.read(into, intoOffset, length, position);
  }

  datasync(): Promise<void> {
    return this.#under.datasync();
  }

  truncate(length: number): Promise<void> {
    return this.#under.truncate(length);
  }

  size(): Promise<number> {
    return this.#under.size();
  }

  close(): Promise<void> {
    return this.#under.close();
  }
}
