import * as fs from 'node:fs';
import { dirname, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { FileHandle, FileSystem } from '../world.ts';
import { blockBytesOf } from './block-size.ts';
import { type DescriptorBudget, processDescriptors } from './descriptor-budget.ts';

/**
 * The real file system. Files that it creates are private to the user. It uses plain descriptors and callbacks, which
 * cost about half as much per call as `node:fs/promises`.
 */
export const nodeFileSystem: FileSystem = {
  open: async (path, flags) => new NodeFile(await open(path, flags, 0o600)),
  rename: promisify(fs.rename),
  unlink: promisify(fs.unlink),
  readdir: (path) => readdir(path),
  mkdir: async (path) => {
    const first = await mkdir(path, { recursive: true, mode: 0o700 });
    if (first === undefined) return;
    const top = dirname(resolve(first));
    for (let parent = dirname(resolve(path)); ; parent = dirname(parent)) {
      await nodeFileSystem.syncDirectory(parent);
      if (parent === top || parent === dirname(parent)) return;
    }
  },
  syncDirectory: async (path) => {
    const fd = await open(path, 'r', 0);
    try {
      await fsync(fd);
    } finally {
      await close(fd);
    }
  },
  freeBytes: async (path) => {
    const disk = await statfs(path);
    // ramfs and some FUSE file systems report no size
    return disk.blocks === 0 ? Number.MAX_SAFE_INTEGER : disk.bavail * blockBytesOf(disk);
  },
  worker: {
    module: new URL(import.meta.url.endsWith('.ts') ? './node-sync.ts' : './node-sync.js', import.meta.url).href,
    options: undefined,
  },
};

/** The budget that its open files count towards. A simulated file system has none, so its runs can be replayed. */
export function descriptorsOf(fileSystem: FileSystem): DescriptorBudget | undefined {
  return fileSystem === nodeFileSystem ? processDescriptors() : undefined;
}

const open = promisify(fs.open);
const close = promisify(fs.close);
const writev = promisify(fs.writev);
const fsync = promisify(fs.fsync);
const fdatasync = promisify(fs.fdatasync);
const ftruncate = promisify(fs.ftruncate);
const fstat: (fd: number) => Promise<fs.Stats> = promisify(fs.fstat);
const readdir: (path: string) => Promise<string[]> = promisify(fs.readdir);
const mkdir = promisify(fs.mkdir);
const statfs: (path: string) => Promise<fs.StatsFs> = promisify(fs.statfs);

class NodeFile implements FileHandle {
  readonly #fd: number;

  constructor(fd: number) {
    this.#fd = fd;
  }

  read(into: Uint8Array, intoOffset: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      let done = 0;
      const step = (): void =>
        fs.read(this.#fd, into, intoOffset + done, length - done, position + done, (error, count) => {
          if (error !== null) return reject(error);
          done += count;
          if (count === 0 || done === length) resolve(done);
          else step();
        });
      step();
    });
  }

  write(bytes: Uint8Array, position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      let done = 0;
      const step = (): void =>
        fs.write(this.#fd, bytes, done, bytes.length - done, position + done, (error, count) => {
          if (error !== null) return reject(error);
          done += count;
          if (done === bytes.length) resolve();
          else step();
        });
      step();
    });
  }

  async writev(buffers: readonly Uint8Array[], position: number): Promise<void> {
    const { bytesWritten } = await writev(this.#fd, buffers, position);
    if (bytesWritten === buffers.reduce((sum, { length }) => sum + length, 0)) return;
    // a short write is rare: the next call either continues or throws the reason
    await this.write(Buffer.concat(buffers).subarray(bytesWritten), position + bytesWritten);
  }

  datasync(): Promise<void> {
    return fdatasync(this.#fd);
  }

  truncate(length: number): Promise<void> {
    return ftruncate(this.#fd, length);
  }

  async size(): Promise<number> {
    return (await fstat(this.#fd)).size;
  }

  close(): Promise<void> {
    return close(this.#fd);
  }
}
