import type { FileHandle, FileSystem } from '@robustmq/core';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { errorWithCode, MemoryDisk } from '../memory-disk.ts';

/**
 * A disk behind a page cache, as on Linux: after a failed sync the data can still be read, but no later sync writes it.
 * Changes to directories are durable at once.
 */
export class CachedDisk {
  readonly cache = new MemoryDisk();
  /** Returns the error code with which a step such as `sync /r/checkpoint.tmp` fails. */
  fault: (step: string) => string | undefined = () => undefined;
  readonly #medium = new Map<string, Buffer>();
  readonly #dirty = new Map<string, { position: number; bytes: Buffer }[]>();

  constructor() {
    this.cache.fault = (step) => this.#errorOf(step);
  }

  get fs(): FileSystem {
    const { fs } = this.cache;
    return {
      ...fs,
      open: async (path, flags) => {
        this.#step(`open ${path}`);
        const file = await fs.open(path, flags);
        if (flags.startsWith('w')) this.#empty(path);
        return this.#handle(path, file);
      },
      rename: async (from, to) => {
        await fs.rename(from, to);
        this.#medium.set(to, this.#medium.get(from) ?? Buffer.alloc(0));
      },
      worker: { ...fs.worker, options: this.#forWorker(fs.worker.options as SyncFileSystem) },
    };
  }

  /** Returns the disk that the next process finds. Every step of the former process fails from now on. */
  after(event: 'kill' | 'power cut'): CachedDisk {
    this.fault = () => 'EIO';
    const next = new CachedDisk();
    for (const path of this.cache.directories) next.cache.directories.add(path);
    for (const [path, cached] of this.cache.files) {
      const stored = this.#medium.get(path) ?? Buffer.alloc(0);
      next.#medium.set(path, Buffer.from(stored));
      next.cache.files.set(path, Buffer.from(event === 'kill' ? cached : stored));
      if (event === 'kill') next.#dirty.set(path, this.#dirty.get(path) ?? []);
    }
    return next;
  }

  #handle(path: string, file: FileHandle): FileHandle {
    return {
      ...file,
      write: async (bytes, position) => {
        await file.write(bytes, position);
        this.#wrote(path, Buffer.from(bytes), position);
      },
      datasync: async () => this.#sync(path),
    };
  }

  /** The worker opens its files with O_DSYNC. */
  #forWorker(fs: SyncFileSystem): SyncFileSystem {
    const paths: string[] = [];
    return {
      ...fs,
      open: (path, flags) => {
        this.#step(`open ${path}`);
        const fd = fs.open(path, flags);
        if (flags.startsWith('w')) this.#empty(path);
        paths[fd] = path;
        return fd;
      },
      writev: (fd, buffers, position) => {
        fs.writev(fd, buffers, position);
        this.#wrote(paths[fd], Buffer.concat(buffers), position);
        this.#sync(paths[fd]);
      },
    };
  }

  #empty(path: string): void {
    this.#medium.delete(path);
    this.#dirty.delete(path);
  }

  #wrote(path: string, bytes: Buffer, position: number): void {
    this.#dirty.set(path, [...(this.#dirty.get(path) ?? []), { position, bytes }]);
  }

  #sync(path: string): void {
    const writes = this.#dirty.get(path) ?? [];
    this.#dirty.delete(path);
    this.#step(`sync ${path}`);
    for (const { position, bytes } of writes) {
      let stored = this.#medium.get(path) ?? Buffer.alloc(0);
      if (stored.length < position + bytes.length) stored = Buffer.concat([stored], position + bytes.length);
      stored.set(bytes, position);
      this.#medium.set(path, stored);
    }
  }

  #step(step: string): void {
    const error = this.#errorOf(step);
    if (error !== undefined) throw error;
  }

  #errorOf(step: string): Error | undefined {
    const code = this.fault(step);
    return code === undefined ? undefined : errorWithCode(code);
  }
}
