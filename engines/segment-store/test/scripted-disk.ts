import type { SyncFileSystem } from '@robustmq/core/internal/runtime';

/** A worker loads its file system from a module. This one returns the object that the test passes in. */
export function createSyncFileSystem(disk: SyncFileSystem): SyncFileSystem {
  return disk;
}

export interface Written {
  readonly path: string;
  readonly at: number;
  readonly bytes: Buffer;
}

/** An in-memory file system with scripted failures. */
export class ScriptedDisk implements SyncFileSystem {
  readonly files: Map<string, Buffer> = new Map();
  readonly calls: string[] = [];
  /** Called before each operation with its name and path; a returned value is thrown. */
  fault: (call: string, path: string) => unknown = () => undefined;
  #fds: string[] = [];

  open(path: string, flags: 'r' | 'r+' | 'wx+' | 'r+ds' | 'wx+ds'): number {
    this.#call(`open ${flags}`, path);
    if (flags.startsWith('wx') && this.files.has(path)) throw errorWithCode('EEXIST');
    if (!this.files.has(path)) this.files.set(path, Buffer.alloc(0));
    return this.#fds.push(path) - 1;
  }

  read(fd: number, into: Uint8Array, position: number): number {
    return (this.files.get(this.#pathOf(fd)) ?? Buffer.alloc(0)).copy(into, 0, position);
  }

  writev(fd: number, buffers: readonly Uint8Array[], position: number): void {
    const path = this.#pathOf(fd);
    this.#call('write', path);
    const bytes = Buffer.concat(buffers);
    const before = this.files.get(path) ?? Buffer.alloc(0);
    const after = Buffer.alloc(Math.max(before.length, position + bytes.length));
    before.copy(after);
    bytes.copy(after, position);
    this.files.set(path, after);
  }

  datasync(): void {}

  close(fd: number): void {
    this.#call('close', this.#pathOf(fd));
  }

  rename(): void {}

  unlink(): void {}

  syncDirectory(path: string): void {
    this.#call('syncDirectory', path);
  }

  #pathOf(fd: number): string {
    return this.#fds[fd] ?? '';
  }

  #call(call: string, path: string): void {
    const error = this.fault(call, path);
    this.calls.push(`${call} ${path}`);
    if (error !== undefined) throw error;
  }
}

export function errorWithCode(code: string): Error {
  return Object.assign(new Error(`it said ${code}`), { code });
}
