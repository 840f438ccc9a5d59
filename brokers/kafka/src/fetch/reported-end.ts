import type { ShardOffsets, Topic } from '@robustmq/core';
import { historyOfEpoch } from '@robustmq/core/internal/recovery';

/**
 * The high watermark as ListOffsets reports it. While a compacted topic ends with a restore's gap, that is the gap's
 * start, because Faust loads a table until it has got a record just below that offset. Other topics report the gap's
 * end, because Spark fails if the end is below its saved position.
 */
export function reportedEnd({ settings }: Topic, { logStart, committed, epoch, gaps = [] }: ShardOffsets): number {
  if (settings.cleanup === 'delete' || historyOfEpoch(epoch) === 0) return committed;
  return Math.max(
    logStart,
    gaps.reduceRight((end, gap) => (gap.end === end ? gap.base : end), committed),
  );
}
