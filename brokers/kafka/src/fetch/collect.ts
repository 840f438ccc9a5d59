import type { Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { isFailure, shardFor } from '../api/partition.ts';
import { FilteredRead } from '../filtered/filtered-read.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { isView } from '../filtered/topic-view.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import {
  type FetchedPartition,
  isolationOf,
  mustRespond,
  type PartitionFetch,
  type Request,
} from './partition-fetch.ts';
import type { PartitionSet } from './partition-set.ts';
import { readRound } from './read-round.ts';
import { type WaitPosition, waitForAny } from './wait-for-any.ts';

/** The minimum time allowed for reading once a response has data, even if the client's `maxWaitMs` is shorter. */
const MIN_READ_TIME_MS = 500;

/**
 * Reads until `minBytes` is reached, the wait expires, or a partition needs an immediate response.
 * @returns the partitions that were visited. The others are idle and unchanged
 */
export async function collect(
  request: Request,
  context: RequestContext,
  partitions: PartitionSet,
  beforeWait: () => void,
): Promise<PartitionFetch[]> {
  const { services, pace, signal } = context;
  const { watch } = partitions;
  const isolation = isolationOf(request);
  const responseLimit = Math.max(1, Math.min(request.maxBytes, services.settings.maxFetchBytes));
  const limit = Math.min(responseLimit, services.output.allowance());
  const now = services.clock.monotonic();
  const deadline = now + request.maxWaitMs;
  const until = now + Math.max(request.maxWaitMs, MIN_READ_TIME_MS);
  const visited: PartitionFetch[] = [];
  let unwatched: PartitionFetch[] = [];
  let total = 0;
  if (watch.isEmpty) return visited;
  for (let isFirst = true; ; isFirst = false) {
    const positions = unwatched;
    const woken = watch.take();
    let found: Topic | KafkaFailure | undefined;
    for (const partition of woken) {
      if (partition.fetch === undefined) {
        if (found === undefined || partition.topic !== visited.at(-1)?.partition.topic)
          found = readableTopic(context, 'read', partition.topic);
        partition.fetch = newPartitionFetch(request, context, partition, found);
        visited.push(partition.fetch);
      }
      positions.push(partition.fetch);
      const turn = pace.step();
      if (turn !== undefined) await turn;
    }
    if (positions.length > 0) {
      const left = Math.min(limit - total, services.output.allowance());
      const { read, bytes } = await readRound(context, positions, { limit: left, until, isolation, begun: total > 0 });
      total += bytes;
      // the next wait could end at once too: respond instead of spinning
      if (read === 0 && !isFirst && (woken.length === 0 || total > 0)) return visited;
    }
    if (total >= Math.min(request.minBytes, limit) || positions.some(mustRespond) || signal.aborted) return visited;
    const hasLate = positions.some(({ isLate }) => isLate);
    const waitUntil = hasLate && total === 0 ? until : deadline;
    if (services.clock.monotonic() >= waitUntil) return visited;
    const waiting: WaitPosition[] = [];
    unwatched = [];
    for (const one of positions) {
      const turn = pace.step();
      if (turn !== undefined) await turn;
      const { shard, from } = one;
      const wantsMore = !one.isLate && one.bytes < one.asked.partitionMaxBytes;
      if (wantsMore && partitions.watchIfIdle(one, isolation)) continue;
      unwatched.push(one);
      if (wantsMore && shard !== undefined) waiting.push({ shard, from, isolation });
    }
    if (waiting.length === 0 && watch.isEmpty && total > 0) return visited;
    beforeWait();
    const wait = (signal: AbortSignal) => waitForAny(watch, waiting, waitUntil, { services, signal, pace });
    const isReading = hasLate && !context.instances.lateReads.isEmpty;
    await (isReading ? context.instances.lateReads.orUntilSettled(signal, wait) : wait(signal));
  }
}

function newPartitionFetch(
  request: Request,
  context: RequestContext,
  partition: FetchedPartition,
  found: Topic | KafkaFailure,
): PartitionFetch {
  const { asked } = partition;
  const target = isFailure(found) ? found : shardFor(context, unfiltered(found), asked.partition, 'read');
  const filtered = isView(found) ? new FilteredRead(found, asked, isolationOf(request), context) : undefined;
  const outOfRange = asked.fetchOffset < 0 ? failure('OFFSET_OUT_OF_RANGE', `offset ${asked.fetchOffset}`) : undefined;
  const isRefused = isFailure(target);
  return {
    partition,
    asked,
    shard: isRefused ? undefined : target,
    filtered,
    chunks: [],
    aborted: [],
    from: filtered?.from ?? asked.fetchOffset,
    bytes: 0,
    isLate: false,
    offsets: undefined,
    failed: isRefused ? target : outOfRange,
    diverging: undefined,
  };
}
