/** Deletes what a mirror's source has deleted. Like the built-in retention, that waits for durable readers. */

import { deletionTime } from '../runtime/deletion-clock.ts';
import { getTopicHold } from '../settings/hold.ts';
import type { LogView } from '../shard/log-view.ts';
import { pinnedFrom } from '../shard/pins.ts';
import { type Claim, UNKNOWN_READERS } from '../shard/readers/claims.ts';
import type { Readers } from '../shard/readers/readers.ts';
import { pinsOn, rowsPastRetention } from '../shard/upkeep/pinned.ts';
import { trimTo } from '../shard/upkeep/retention.ts';
import type { Topic } from '../topic.ts';
import { followsLogStart } from '../topics/mirrored/settings.ts';

/** Trims up to the slowest reader. Retention takes care of the segments from there on (`upkeep/owed.ts`). */
export async function trimAsSource(log: LogView, sourceStart: number): Promise<void> {
  const { topic, index, environment } = log;
  const end = deletableEnd(log, sourceStart);
  if (end <= log.logStart) return;
  if (log.deletedAtSource !== undefined && (log.owed?.kept.size ?? 0) > 0) {
    // retention is already asking these readers
    log.deletedAtSource = { topic, end };
    return;
  }
  const slowest = await slowestReader(environment.durableReaders, topic, index, end);
  if (log.topic !== topic) return;
  log.deletedAtSource = slowest && { topic, end };
  await trimTo(log, Math.min(slowest?.from ?? end, deletableEnd(log, end)));
}

/** The reader with the lowest claim below `before`. Readers that cannot answer may be owed anything. */
export async function slowestReader(
  readers: Readers,
  topic: Topic,
  shard: number,
  before: number,
): Promise<Pick<Claim, 'reader' | 'from'> | undefined> {
  const claims = await readers
    .claims({ topic, shard, before, purpose: 'built-in' })
    .catch(() => [{ reader: UNKNOWN_READERS, from: 0 }]);
  return claims.toSorted((a, b) => a.from - b.from)[0];
}

function deletableEnd(log: LogView, sourceStart: number): number {
  const { topic, environment } = log;
  const expiredEnd = followsLogStart(topic)
    ? sourceStart
    : (rowsPastRetention(log, topic.settings.retention, deletionTime(environment.clock)).at(-1)?.end ?? 0);
  // the source's queue has finished what the source has deleted
  return Math.min(sourceStart, expiredEnd, pinnedFrom(pinsOn(log, 'expire', getTopicHold(topic)?.id)));
}
