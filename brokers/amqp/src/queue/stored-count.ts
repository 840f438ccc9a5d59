import { readHeaderAt } from '@robustmq/broker-common/internal/log';
import type { BacklogCount } from '@robustmq/broker-common/internal/queue';
import type { Shard, ShardOffsets } from '@robustmq/core';

/** Compaction removes messages unnoticed, so a count of such a topic is not kept. */
export function canStoreCount({ topic }: Shard): boolean {
  return !topic.settings.cleanup.includes('compact');
}

/** Whether the shard still has the messages that were counted from the offset `from`. Never rejects. */
export async function isCountValid(
  shard: Shard,
  { logStart, lastStable, gaps = [] }: ShardOffsets,
  from: number,
  { to, anchor: [offset, crc] }: BacklogCount,
): Promise<boolean> {
  if (!canStoreCount(shard) || logStart > from || to > lastStable) return false;
  const crossed = gaps.filter(({ base, end }) => base < to && end > from);
  if (crossed.length > 0 && !(await wereSkippedBefore(shard, crossed, offset))) return false;
  // the messages before an unreadable batch must still be delivered
  const header = await readHeaderAt(shard, offset, { isolation: 'stable' }).catch(() => undefined);
  return header?.baseOffset === offset && header.crc === crc;
}

/** Offsets that a restore has skipped never had records, so a count that reaches beyond them has lost none. */
async function wereSkippedBefore(
  shard: Shard,
  gaps: NonNullable<ShardOffsets['gaps']>,
  offset: number,
): Promise<boolean> {
  const segments = await shard.segments().catch(() => []);
  return gaps.every(
    ({ base, end }) => end <= offset && segments.some((one) => one.skipped && one.base === base && one.end === end),
  );
}
