import { unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { openFile } from '@robustmq/core/internal/runtime';

/** The most that LevelDB may write when it opens: its log converted to a table, and a manifest. */
const PROBE_BYTES: number = 8 * 1024 * 1024;
const CHUNK_BYTES: number = 1024 * 1024;

/**
 * Fails unless `dir` accepts as much data as opening the database writes. Checking free space would miss quotas and
 * failing disks.
 */
export async function probeWrites(dir: string): Promise<void> {
  const path = join(dir, 'PROBE');
  const file = await openFile(path, 'w', 0o600);
  try {
    const piece = Buffer.alloc(CHUNK_BYTES);
    for (let at = 0; at < PROBE_BYTES;) at += (await file.write(piece, 0, CHUNK_BYTES, at)).bytesWritten;
    await file.sync();
  } finally {
    await file.close();
    await unlink(path);
  }
}
