/** Lets tables catch up before their node stops. */

import type { Shard, Topic } from '@robustmq/core';
import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { NO_TABLE, tableSettingsOf } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { readLogEnds } from './backlog.ts';
import type { TableContext } from './context.ts';
import { lagOf } from './last-copy.ts';
import type { StopPlan } from './tables.ts';
import { sourceOf, type Writers } from './writers.ts';

const POLL_INTERVAL_MS = 20;
const MAX_BACKOFF_MS = 500;

/**
 * Volatile topics come first. Every node waits for those, even if it owns none of their shards: when all nodes stop at
 * once, the owner still needs the others for its commit to Meta. Durable topics lose nothing by waiting for the next
 * start, so they only get what is left of the first half of the time.
 */
export async function copyAtStop(
  context: TableContext,
  writers: Writers,
  nodeId: number,
  { timeoutMs, isCluster, isVolatile, signal }: StopPlan,
): Promise<void> {
  const { storage, clock, logger } = context;
  const startedAt = clock.monotonic();
  const copyAll = async (topics: readonly Topic[], limitMs: number): Promise<void> => {
    const timedOut = new AbortController();
    const limited = { ...context, signal: AbortSignal.any([signal, timedOut.signal]) };
    const behind = new Set(topics);
    const copies = topics.map(async (topic) => (await copyRest(limited, writers, topic)) && behind.delete(topic));
    await settlesWithin(clock, Math.max(0, startedAt + limitMs - clock.monotonic()), Promise.all(copies));
    timedOut.abort();
    for (const { name } of behind) logger.warn({ topic: name }, 'the node stops before the table has caught up');
  };
  const ownShards = (topic: Topic): readonly Shard[] =>
    storage.shards(topic).filter(({ index }) => !isCluster || storage.ownerOf(topic, index).node === nodeId);
  // shards that move to another node would be unavailable meanwhile, and that node continues their table
  const stopsHere = (topic: Topic): boolean =>
    !isCluster || (!storage.placement.outlivesNode(topic) && ownShards(topic).length > 0);
  const topics = [...storage.topics()].filter(({ settings }) => tableSettingsOf(settings) !== undefined);
  const volatile = new Set(topics.filter(({ settings }) => isVolatile(settings.engine)));
  // a topic that has changed its engine keeps its older segments where they are
  const checks = topics.flatMap((topic) =>
    ownShards(topic).map(async (shard) => {
      if (!volatile.has(topic) && (await shard.segments()).some(({ instance }) => isVolatile(instance)))
        volatile.add(topic);
    }),
  );
  await settlesWithin(clock, timeoutMs / 4, Promise.allSettled(checks));
  const durable = topics.filter((topic) => !volatile.has(topic) && stopsHere(topic));
  await copyAll([...volatile], timeoutMs);
  await copyAll(durable, timeoutMs / 2);
}

/** Does not wait for shards whose owners are down. @returns false if it was aborted */
async function copyRest(context: TableContext, writers: Writers, topic: Topic): Promise<boolean> {
  const { storage, clock, signal } = context;
  // the brokers have closed, but the Admin API and other nodes can still append to this node's shards
  await servicesOf(storage).fences.fence(topic.id, Number.POSITIVE_INFINITY, 'stop');
  const ends = await readLogEnds(context, topic);
  if (ends.offsets.some((shard) => shard !== undefined && shard.lastStable < shard.committed))
    context.logger.warn(
      { topic: topic.name },
      'the node stops while an open transaction keeps records out of the table',
    );
  const table = { topicId: topic.id, store: tableSettingsOf(topic.settings)?.to ?? NO_TABLE };
  const writer = writers.writerOf(table);
  while (!signal.aborted) {
    const source = sourceOf(storage, table);
    const lag = lagOf(context, table, ends);
    if (source === undefined || (lag === 0 && !writer.isPublishing)) return true;
    writer.retryWithin(MAX_BACKOFF_MS);
    if (lag > 0) writer.copyNow(source);
    await sleep({ clock }, POLL_INTERVAL_MS);
  }
  return false;
}
