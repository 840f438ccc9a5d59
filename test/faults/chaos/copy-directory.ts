import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { promisify } from 'node:util';

/**
 * Copies like a file-level backup, which keeps times and permissions but not inodes. It replaces `to`, and syncs it, so
 * a later power cut cannot undo it.
 */
export async function copyDirectory(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  await promisify(execFile)('cp', ['--archive', from, to]);
  await promisify(execFile)('sync', ['--file-system', to]);
}
