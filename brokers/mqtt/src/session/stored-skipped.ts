/** Converts between an inbox's skipped offsets and the form in which a persistent session stores them. */
import { findShard } from '@robustmq/broker-common/internal/log';
import { OffsetRanges } from '@robustmq/broker-common/internal/queue';
import type { StorageAdapter } from '@robustmq/core';
import type { Inbox } from '../fanout/inbox.ts';
import type { ShardOffset } from '../fanout/shared-group.ts';
import { SkippedMessages } from '../fanout/skipped-messages.ts';
import type { ResumedSession } from './commands.ts';
import type { StoredSkipped } from './records.ts';

/** Keeps the session's record small. A filter that is left out also gets restored messages from before its start. */
const MAX_FILTERS_LENGTH = 16_384;

/** `queued`: the restored messages that the inbox has passed on, and that have not been sent. */
export function storedSkipped(inbox: Inbox, queued: readonly ShardOffset[]): StoredSkipped[] {
  const queuedIn = Map.groupBy(queued, ({ shard }) => shard);
  let length = 0;
  const fits = ([filter]: readonly [string, number]): boolean => {
    length += filter.length;
    return length <= MAX_FILTERS_LENGTH;
  };
  return [...new Set([...inbox.skipped.keys(), ...queuedIn.keys()])].map((shard) => {
    const skipped = inbox.skipped.get(shard) ?? new SkippedMessages();
    const ranges = new OffsetRanges(skipped.ranges.within());
    for (const { offset } of queuedIn.get(shard) ?? []) ranges.add(offset, offset + 1);
    const since = [...skipped.since].filter(fits);
    return { topicId: shard.topic.id, shard: shard.index, ranges: ranges.within(), ...(since.length > 0 && { since }) };
  });
}

/** Call it once the inbox has its subscriptions. */
export function restoreSkipped(inbox: Inbox, { skipped = [], flights }: ResumedSession, storage: StorageAdapter): void {
  for (const { topicId, shard: index, ranges, since } of skipped) {
    const shard = findShard(storage, topicId, index);
    if (shard === undefined) continue;
    const unsent = new OffsetRanges(ranges);
    // after a crash, the stored ranges may still have a QoS 2 message that is in flight
    for (const { place, isShared } of flights.map(({ flight }) => flight))
      if (place?.[0] === topicId && place[1] === index && !isShared) unsent.delete(place[2], place[2] + 1);
    inbox.addSkipped(shard, unsent.within(), since);
  }
}
