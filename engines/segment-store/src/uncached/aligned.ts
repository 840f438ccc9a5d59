/** What O_DIRECT needs. It writes from a process's memory to the disk, without a copy in the page cache. */
import { constants, openSync } from 'node:fs';

/** Positions and lengths are multiples of this. */
export const ALIGNMENT = 4096;

/** V8 takes the memory of a resizable buffer from the OS in whole pages. */
export function alignedBuffer(bytes: number): Buffer {
  return Buffer.from(new ArrayBuffer(bytes, { maxByteLength: bytes }), 0, bytes);
}

/** Opens an existing file for writing. Undefined where the OS or the file system has no O_DIRECT. */
export function openUncached(path: string, flags = 0): number | undefined {
  if (constants.O_DIRECT === undefined) return undefined;
  try {
    return openSync(path, constants.O_WRONLY | constants.O_DIRECT | flags);
  } catch (error) {
    if (isRefusal(error)) return undefined;
    throw error;
  }
}

/** Whether the file system refuses O_DIRECT, or needs a larger alignment. Nothing was written. */
export function isRefusal(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'EINVAL';
}
