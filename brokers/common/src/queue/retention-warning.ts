import type { BrokerWarning, Clock, Logger, Shard } from '@robustmq/core';
import { firstRecords } from './peek.ts';

/** The share of a topic's retention that a backlog may use without a warning. */
const WARN_AT = 0.75;

/** A warning if retention will soon delete the records that a reader needs from `floor` on. @throws as a read */
export async function retentionWarning(
  reader: string,
  shard: Shard,
  floor: number,
  readers: { readonly clock: Clock; readonly logger: Logger },
): Promise<BrokerWarning | undefined> {
  const { retention, cleanup } = shard.topic.settings;
  if (cleanup === 'compact' || (retention.ms < 0 && retention.bytes < 0)) return undefined;
  const { logStart, committed } = await shard.offsets();
  const from = Math.max(floor, logStart);
  if (from >= committed) return undefined;
  const needed = (await shard.segments()).filter(
    ({ state, base, end = committed }) => (state === 'OPEN' || state === 'SEALED') && end > Math.max(from, base),
  );
  const size = needed.reduce(
    (sum, { base, end = committed, bytes }) => sum + (bytes * (end - Math.max(from, base))) / (end - base),
    0,
  );
  const isOld = (time: number): boolean => retention.ms >= 0 && readers.clock.wall() - time > WARN_AT * retention.ms;
  const isLarge = retention.bytes >= 0 && size > WARN_AT * retention.bytes;
  const appendedAt = needed[0]?.appendedAt;
  if (!isLarge && !isOld(appendedAt ?? 0)) return undefined;
  // the backlog may consist of markers, and an open segment has no date
  const [first] = await firstRecords(shard, from, 1, readers);
  if (first === undefined || (!isLarge && !isOld(appendedAt ?? first.timestamp))) return undefined;
  const detail = `retention will soon delete records that the ${reader} has not finished`;
  return { code: 'BACKLOG_NEAR_RETENTION', where: shard.topic.name, detail };
}
