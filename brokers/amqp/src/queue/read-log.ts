import { batchesIn, openBatch, readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import type { Shard } from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';

/**
 * Does one read starting at `from` and passes each record to `visit` until it returns false. A range removed by
 * retention reads as empty.
 * @returns the offset to continue at, and the end of the log if the read reported it
 * @throws BATCH_INVALID: a queue never skips data that it cannot read
 */
export async function readLog(
  shard: Shard,
  from: number,
  maxBytes: number,
  visit: (record: RecordCursor) => boolean,
): Promise<{ readonly next: number; readonly end: number | undefined }> {
  const read = await readSkippingTrimmed(shard, from, { maxBytes, isolation: 'stable' });
  const end = read.offsets?.lastStable;
  for (const { chunk, at, header } of batchesIn(read, from)) {
    const opened = openBatch(chunk, at, header);
    const cursor = opened instanceof Promise ? await opened : opened;
    while (cursor.next()) if (cursor.offset >= from && !visit(cursor)) return { next: cursor.offset, end };
  }
  return { next: Math.max(from, read.next), end };
}
