/**
 * Every way of deleting records starts with a commit to Meta, which needs space. Engines leave a reserve for that, but
 * other programs can take it. A node whose disk is getting full therefore keeps a file that it can delete instead.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { Clock, FileSystem, Logger } from '@robustmq/core';
import { Loop } from '@robustmq/core/internal/runtime';

const MiB = 1024 * 1024;
const FILE = 'BALLAST';
/** Below the engines' default reserve, so that producers do not get the released space. */
const BALLAST_BYTES = 32 * MiB;
const RELEASE_BELOW_BYTES = 4 * MiB;
/** The file is written while the free space is in this range. */
const MIN_FREE_BYTES = 192 * MiB;
const MAX_FREE_BYTES = 8192 * MiB;
const CHECK_INTERVAL_MS = 1000;

interface BallastOptions {
  readonly fs: FileSystem;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Returns the loop that writes and releases the ballast. */
export function ballastLoop({ fs, dataDir, clock, logger }: BallastOptions): Loop {
  let isWritten = false;
  const round = async (): Promise<void> => {
    if (await releaseBallast(fs, dataDir)) {
      isWritten = false;
      logger.warn({ dir: dataDir }, `the disk has no space left: ${FILE} was deleted, so that metadata can be written`);
    }
    if (isWritten) return;
    const free = await freeBytes(fs, dataDir);
    if (free < MIN_FREE_BYTES || free > MAX_FREE_BYTES) return;
    await writeBallast(fs, dataDir);
    isWritten = true;
  };
  return new Loop({ name: 'ballast', intervalMs: CHECK_INTERVAL_MS, clock, logger, round });
}

/** Deletes the ballast if the disk has no space left. @returns whether it was deleted */
export async function releaseBallast(fs: FileSystem, dataDir: string): Promise<boolean> {
  if ((await freeBytes(fs, dataDir)) >= RELEASE_BELOW_BYTES || !(await fs.readdir(dataDir)).includes(FILE))
    return false;
  await fs.unlink(join(dataDir, FILE));
  return true;
}

/** A file system that cannot report its free space gets no ballast. */
function freeBytes(fs: FileSystem, dataDir: string): Promise<number> {
  return fs.freeBytes(dataDir).catch(() => Number.POSITIVE_INFINITY);
}

/** Continues where an earlier process stopped. */
async function writeBallast(fs: FileSystem, dataDir: string): Promise<void> {
  const file = await fs.open(join(dataDir, FILE), (await fs.readdir(dataDir)).includes(FILE) ? 'r+' : 'w+');
  try {
    for (let at = await file.size(); at < BALLAST_BYTES; at += MiB) {
      // zeros would take no space on a file system that compresses
      await file.write(createHash('shake256', { outputLength: MiB }).update(`${at}`).digest(), at);
      // one large sync would stall the write-ahead log
      await file.datasync();
    }
  } finally {
    await file.close();
  }
}
