/**
 * A position at the start of a gap in the offsets, or inside it, is equivalent to the gap's end. OffsetFetch reports
 * the end, because Kafka's tools compute the lag as a difference, and Faust lists every offset that it passes.
 */
import { isStorageError, type Shard } from '@robustmq/core';
import { historyOfEpoch } from '@robustmq/core/internal/recovery';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { MAX_CONCURRENT_CALLS, type RequestContext } from '../api/api.ts';
import { reportedEnd } from '../fetch/reported-end.ts';
import { committedIn } from '../filtered/filtered-topics.ts';
import type { FetchedOffset } from './commands.ts';

/** A shard that has not answered by then keeps its committed offset, which is a correct position too. */
const TIMEOUT_MS = 1000;

export async function pastGaps(
  found: readonly FetchedOffset[],
  context: RequestContext,
): Promise<readonly FetchedOffset[]> {
  const asked = found.flatMap((one, at) => {
    const shard = restoredShard(one, context);
    return shard === undefined ? [] : { one, at, shard };
  });
  if (asked.length === 0) return found;
  const moved = [...found];
  let isLate = false;
  const move = async ({ one, at, shard }: (typeof asked)[number]): Promise<void> => {
    if (isLate) return;
    const offset = await equivalentOf(shard, one.committed.offset);
    // the epoch was that of the record before the committed offset
    if (offset !== one.committed.offset)
      moved[at] = { ...one, committed: { ...one.committed, offset, leaderEpoch: -1 } };
  };
  const done = context.pace.map(asked, move, MAX_CONCURRENT_CALLS);
  isLate = !(await settlesWithin(context.services.clock, TIMEOUT_MS, done));
  if (!isLate) await done;
  return moved;
}

/** The epoch shows whether a shard has ever continued after lost history, so no other shard is opened or called. */
function restoredShard({ topicId, partition }: FetchedOffset, { services }: RequestContext): Shard | undefined {
  const { storage } = services;
  const topic = storage.topicById(committedIn(storage, topicId)?.topic.id ?? topicId);
  if (topic === undefined || partition < 0 || partition >= topic.shards) return undefined;
  const { epoch, unavailable } = storage.ownerOf(topic, partition);
  return unavailable === undefined && historyOfEpoch(epoch) > 0 ? storage.shard(topic, partition) : undefined;
}

/** A position in the log never passes the end that ListOffsets reports, or its lag would be negative. */
async function equivalentOf(shard: Shard, offset: number): Promise<number> {
  try {
    const offsets = await shard.offsets();
    const { gaps = [], committed } = offsets;
    const past = gaps.reduce((at, { base, end }) => (base <= at && at < end ? end : at), offset);
    return past === committed ? reportedEnd(shard.topic, offsets) : past;
  } catch (error) {
    if (isStorageError(error)) return offset;
    throw error;
  }
}
