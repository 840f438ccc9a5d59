import { mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Provides a temporary directory. Hundreds of disk images are inspected and discarded, so it is in memory if there is
 * enough.
 */
export async function withScratch<T>(use: (dir: string) => Promise<T>): Promise<T> {
  const dir = await mkdtemp(join(await parent(), 'robust-disks-'));
  try {
    return await use(dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

const IN_MEMORY = '/dev/shm';
const ENOUGH_BYTES = 2 ** 31;

async function parent(): Promise<string> {
  try {
    const { bavail, bsize } = await statfs(IN_MEMORY);
    if (bavail * bsize >= ENOUGH_BYTES) return IN_MEMORY;
  } catch {
    // not available on this system
  }
  return tmpdir();
}
