import { fdatasync, fsync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { promisify } from 'node:util';

/**
 * Use this instead of `open` from `node:fs/promises`. Yarn's Plug'n'Play replaces that function with one whose handles
 * cannot be synced or disposed. Their descriptors are real, and Yarn leaves `fsync` and `fdatasync` unchanged.
 */
export async function openFile(path: string, flags: string, mode?: number): Promise<FileHandle> {
  const handle = await open(path, flags, mode);
  if (process.versions.pnp === undefined) return handle;
  return Object.assign(handle, {
    sync: () => promisify(fsync)(handle.fd),
    datasync: () => promisify(fdatasync)(handle.fd),
    [Symbol.asyncDispose]: () => handle.close(),
  });
}
