/** The sizes of the log buffer and its ring, as they follow from the settings. */
import { MAX_BATCH_BYTES, type SegmentStoreSettings } from '../settings.ts';
import { SECTOR_BYTES } from '../wal/frames.ts';
import { OVERFULL } from '../write-back.ts';
import { LogBuffer } from './log-buffer.ts';

/** Overhead of one group commit in a WAL file, on top of its bytes in the ring buffer. */
export const GROUP_OVERHEAD_BYTES: number = 2 * SECTOR_BYTES;

const MAX_BLOCK_BYTES = 64 * 1024;
const MIN_TAIL_BLOCKS = 16;

/**
 * When tails pin so much that appends are refused, a ring of earlier ones may still commit. Another ring
 * is for the entries that pin nothing, so that seals and deletions never wait for write-back.
 */
export function logBufferFor(settings: SegmentStoreSettings): LogBuffer {
  const { tailBytes } = settings;
  const blockBytes = Math.min(MAX_BLOCK_BYTES, Math.ceil(tailBytes / MIN_TAIL_BLOCKS));
  const totalBytes = OVERFULL * tailBytes + 2 * (maxRingBytes(settings) + 2 * blockBytes);
  return new LogBuffer({ blockBytes, totalBytes, keptBytes: tailBytes / 2, residentBytes: 2 * tailBytes });
}

/**
 * Maximum ring size: two of the largest batches plus overhead, limited so that the ring's contents fit in one WAL file.
 */
export function maxRingBytes({ ringBytes, walFileBytes }: SegmentStoreSettings): number {
  const wanted = 2 * MAX_BATCH_BYTES + SECTOR_BYTES;
  return Math.max(ringBytes, Math.min(wanted, (walFileBytes - GROUP_OVERHEAD_BYTES) & ~7));
}
