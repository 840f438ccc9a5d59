import { readSkippingTrimmed } from '@robustmq/broker-common/internal';
import { type Clock, Pace, type Shard, type StorageAdapter, type Topic } from '@robustmq/core';
import type { SourceClient } from './client/source-client.ts';
import { type ComparedLog, compareLogs } from './compare-logs.ts';
import { splitBatches } from './fetched-batches.ts';
import { offsetAtSource, READ_BYTES, readSource } from './read-source.ts';
import { type Route, SourceView } from './source-view.ts';
import type { VerifiedShard } from './status.ts';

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
