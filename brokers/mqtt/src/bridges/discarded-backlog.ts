/** Counts the backlog that a bridge gives up because its rules were edited. */

import { isOfDeletedTopic, RecordReader, readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import { fromRecord, type TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { filterCovers } from '@robustmq/broker-common/internal/topics';
import type { BrokerContext, Shard, StoredRecord } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { shardAt } from '../session/persistent-session.ts';
import type { StoredFilter, StoredShardOffset } from '../session/records.ts';
import type { MqttSettings } from '../settings.ts';
import type { BridgeCounters } from './counters.ts';
import type { Filters } from './topic-rules.ts';

const READ_BYTES = 1024 * 1024;
const MAX_CONCURRENT_LOOKUPS = 16;

/** A session as it was stored before the edit. */
export interface StoredBacklog {
  readonly filters: readonly StoredFilter[];
  readonly next: readonly StoredShardOffset[];
}

interface Options {
  readonly ctx: BrokerContext<MqttSettings>;
  readonly mapping: TopicMapping;
  readonly counters: BridgeCounters;
  readonly localClientId: string;
  readonly signal: AbortSignal;
  mayRead(name: string): boolean;
}

/** @throws as a read */
export async function countDiscarded(backlog: StoredBacklog, configured: Filters, options: Options): Promise<void> {
  const [{ filters, next }, { ctx, mapping, counters, localClientId, mayRead }] = [backlog, options];
  const kept = [...configured.keys()];
  const isKept = (name: string): boolean => kept.some((filter) => filterCovers(filter, name));
  // messages of QoS 0 are not kept for a link that is down, so they are no backlog
  const removed = filters.filter(({ filter, qos }) => qos > 0 && !isKept(filter));
  if (removed.length === 0) return;
  // a shard without a position was created after the session was last stored
  const known = new Set(next.map(([topicId, index]) => `${topicId}/${index}`));
  const newer = [...ctx.storage.topics()]
    .filter((topic) => removed.some(({ filter }) => mapping.mayHold(topic, filter)))
    .flatMap((topic) => ctx.storage.shards(topic))
    .map(
      (shard): StoredShardOffset => [
        shard.topic.id,
        shard.index,
        mapping.startOf(
          shard,
          removed.map(({ filter }) => filter),
        ),
      ],
    )
    .filter(([topicId, index]) => !known.has(`${topicId}/${index}`));
  // the ends come first, because later messages were never part of the backlog
  const ranges = await new Pace(ctx.clock).map(
    [...next, ...newer],
    async (place) => {
      const shard = shardAt(ctx.storage, place);
      return shard === undefined || isOfDeletedTopic(shard)
        ? []
        : [{ shard, from: place[2], to: (await shard.offsets()).lastStable }];
    },
    MAX_CONCURRENT_LOOKUPS,
  );
  for (const { shard, from, to } of ranges.flat()) {
    const starts = removed.map(({ filter, since }) => ({
      filter,
      start: since?.find(([topicId, index]) => topicId === shard.topic.id && index === shard.index)?.[2] ?? from,
    }));
    for await (const record of recordsBetween(shard, from, to, options)) {
      const { message, client } = fromRecord(shard.topic, record, mapping.at(shard, record.offset)) ?? {};
      if (message === undefined || message.qos === 0 || client === localClientId) continue;
      const { topic } = message;
      const wasDue = starts.some(({ filter, start }) => record.offset >= start && filterCovers(filter, topic));
      if (wasDue && !isKept(topic) && mayRead(topic)) counters.drop('out', 'no_rule', topic, 'its rule was removed');
    }
  }
}

async function* recordsBetween(shard: Shard, from: number, to: number, options: Options): AsyncGenerator<StoredRecord> {
  const { ctx, signal } = options;
  const pace = new Pace(ctx.clock);
  for (let at = from; at < to && !signal.aborted;) {
    const read = await readSkippingTrimmed(shard, at, { maxBytes: READ_BYTES, isolation: 'stable' });
    const reader = new RecordReader(read, at, { logger: ctx.logger });
    while (reader.next !== undefined) yield* (await reader.take(pace)).filter(({ offset }) => offset < to);
    at = Math.max(read.next, at + 1);
  }
}
