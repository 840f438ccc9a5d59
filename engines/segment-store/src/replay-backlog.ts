import type { FileSystem } from '@robustmq/core';
import { sizeOf } from './durable-file.ts';
import type { OpenSegment } from './segment/open-segment.ts';

/** A smaller tail is assumed to be missing from its file, which limits the number of files to look at. */
const MIN_MEASURED_BYTES = 1024 * 1024;

/**
 * Returns a function that says how much the segment files will still grow when the replayed WAL is copied to them. If
 * that space were given to appends, a restart on a full disk would use up the reserve.
 */
export async function replayBacklog(fs: FileSystem, segments: Iterable<OpenSegment>): Promise<() => number> {
  const missing = new Map<OpenSegment, { readonly from: number; readonly to: number }>();
  for (const segment of segments) {
    const { tail, path, bytes } = segment.log;
    if (!tail.isInLog) continue;
    const size = tail.bytes < MIN_MEASURED_BYTES ? undefined : await sizeOf(fs, path);
    missing.set(segment, { from: size ?? 0, to: bytes });
  }
  return () => {
    let sum = 0;
    for (const [segment, { from, to }] of missing) {
      const { tail } = segment.log;
      if (tail.isInLog && !segment.deleted) sum += Math.max(0, to - Math.max(from, tail.start));
      else missing.delete(segment);
    }
    return sum;
  };
}
