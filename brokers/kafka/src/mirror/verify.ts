import { readSkippingTrimmed } from '@robustmq/broker-common/internal';
import { type Clock, Pace, type Shard, type StorageAdapter, type Topic } from '@robustmq/core';
import { ERRORS } from '../error-codes.ts';
import { checkErrorCode, sourceUnavailable } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import { type ComparedLog, compareLogs } from './compare-logs.ts';
import { splitBatches } from './fetched-batches.ts';
import { listOffsets, type Route, SourceView } from './source-view.ts';
import type { VerifiedShard } from './status.ts';

const READ_BYTES = 1_048_576;
const FETCH_WAIT_MS = 500;
/** A source answers without records while it throttles the client, or loads them from an archive. */
const MAX_EMPTY_FETCHES = 60;

export interface VerifyOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly client: SourceClient;
  readonly signal: AbortSignal;
}

/**
 * Reads a mirrored topic on both sides, one shard at a time, and compares every record. Works on any node, and while
 * the source is written.
 * @throws as {@link SourceView.routesOf}, {@link SourceClient} and `Shard.read`
 */
export async function verifyTopic(options: VerifyOptions, topic: Topic): Promise<VerifiedShard[]> {
  const view = new SourceView(await options.client.metadata([topic.name], options.signal));
  const verified: VerifiedShard[] = [];
  for (let index = 0; index < Math.max(topic.shards, view.originOf(topic).partitions.length); index++)
    verified.push(await verifyShard(options, topic, view.routeOf(topic, index)));
  return verified;
}

async function verifyShard(options: VerifyOptions, topic: Topic, route: Route): Promise<VerifiedShard> {
  const { storage, clock, client, signal } = options;
  signal.throwIfAborted();
  const shard = route.partition < topic.shards ? storage.shard(topic, route.partition) : undefined;
  // ours first, so that only a truncated source can end before it
  const { logStart = 0, committed = 0 } = (await shard?.offsets()) ?? {};
  const sourceStart = await offsetAtSource(client, route, 'start');
  const sourceEnd = await offsetAtSource(client, route, 'end');
  const to = Math.min(committed, sourceEnd);
  const range = { from: Math.min(Math.max(logStart, sourceStart), to), to };
  const result = { shard: route.partition, ...range, lagRecords: sourceEnd - to, records: 0, compacted: 0 };
  if (shard === undefined)
    return { ...result, difference: { offset: sourceStart, message: 'only the source has this partition' } };

  const isCompacted = (topic.mirror?.settings.cleanup ?? topic.settings.cleanup) !== 'delete';
  const source = { isCompacted, read: (from: number) => readSource(options, route, from) };
  const compared = {
    ...result,
    ...(await compareLogs({ source, copy: copyOf(shard, signal) }, range, new Pace(clock))),
  };
  const differs = (message: string): VerifiedShard => ({ difference: { offset: to, message }, ...compared });
  if (sourceEnd < committed) return differs(`the source ends here, but the copy at ${committed}`);
  if (committed > 0 && (await shard.offsets()).committed < sourceStart)
    return differs(`the source deleted the records up to ${sourceStart} before they were copied`);
  return compared;
}

async function offsetAtSource(client: SourceClient, route: Route, which: 'start' | 'end'): Promise<number> {
  return (await listOffsets(client, [{ ...route, leaderEpoch: -1 }], which))(route);
}

async function readSource(
  { client, signal }: VerifyOptions,
  route: Route,
  from: number,
): ReturnType<ComparedLog['read']> {
  const { topic, topicId, partition, leader } = route;
  const action = `read ${topic}/${partition} at offset ${from}`;
  const topics = [{ topic, topicId, partitions: [{ partition, fetchOffset: from, partitionMaxBytes: READ_BYTES }] }];
  for (let attempt = 0; attempt < MAX_EMPTY_FETCHES; attempt++) {
    const response = await client.fetch(leader, { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, topics }, signal);
    checkErrorCode(response.errorCode, action);
    const fetched = response.responses[0]?.partitions[0];
    if (fetched === undefined) continue;
    if (fetched.errorCode === ERRORS.OFFSET_OUT_OF_RANGE) {
      const logStart = await offsetAtSource(client, route, 'start');
      if (logStart > from) return { batches: [], next: logStart, logStart };
    }
    checkErrorCode(fetched.errorCode, action);
    const { batches, end } = splitBatches(fetched.records ?? new Uint8Array(), from);
    if (end > from || from >= fetched.highWatermark) return { batches, next: end };
  }
  throw sourceUnavailable(`the source could not ${action}: it keeps answering without records`);
}

function copyOf(shard: Shard, signal: AbortSignal): ComparedLog {
  return {
    isCompacted: shard.topic.settings.cleanup !== 'delete',
    async read(from) {
      const { chunks, next, offsets } = await readSkippingTrimmed(shard, from, { maxBytes: READ_BYTES, signal });
      const batches = chunks.flatMap((chunk) => splitBatches(chunk, from).batches);
      return { batches, next, ...(offsets === undefined && { logStart: next }) };
    },
  };
}
