/** Collects the stored bytes of topics from the owners of their shards, and prices them. */

import type { Topic } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { archiveTiers, instancesOf } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { AdminContext } from '../../admin/context.ts';
import { withAbsentOwners } from '../../admin/node-reports.ts';
import type { TopicExtension } from '../topics/topic-extension.ts';
import { type StoragePrices, type StoredCost, storagePrices, storedCost } from './prices.ts';

interface TopicUsageReport {
  /** By engine instance. */
  readonly bytes: Record<string, number>;
  /** Cost of requests to stores since startup. */
  requestCost: number;
}

export interface TopicUsageJson {
  readonly name: string;
  readonly shardCount: number;
  readonly engine: string;
  readonly isProtected?: true;
  /** The instances that hold data: the topic's engine, its archive tiers in order, then instances it no longer uses. */
  readonly stored: readonly TierUsageJson[];
  /** The cost of storing these bytes and those of topic extensions. Instances without a price add nothing. */
  readonly perMonth: number;
  /** Cost of requests to stores since the nodes started. */
  readonly requestCost: number;
}

export interface TierUsageJson extends StoredCost {
  /** For an archive tier: the age in milliseconds at which segments move to it. */
  readonly afterMs?: number;
}

export async function usageOfTopics(
  context: AdminContext,
  topics: readonly Topic[],
): Promise<{ readonly topics: readonly TopicUsageJson[]; readonly silent?: readonly number[] }> {
  const storage = context.storage();
  const ids = topics.map(({ id }) => id);
  const { answers, ...silent } = withAbsentOwners(await context.reports.all(ownUsage, ids), storage, topics);
  const prices = storagePrices(context.engines(), storage);
  const reportsOf = ({ id }: Topic): TopicUsageReport[] => answers.flatMap(({ answer }) => answer[id] ?? []);
  return {
    topics: topics.map((topic) => usageOf(topic, reportsOf(topic), prices, context.topicExtensions)),
    ...silent,
  };
}

function usageOf(
  topic: Topic,
  reports: readonly TopicUsageReport[],
  prices: StoragePrices,
  extensions: readonly TopicExtension[],
): TopicUsageJson {
  const { engine } = topic.settings;
  const ages = new Map(archiveTiers(topic.settings).map(({ to, after }) => [to, after]));
  // the responding node may lack an instance that another node has
  const instances = new Set([engine, ...ages.keys(), ...reports.flatMap(({ bytes }) => Object.keys(bytes))]);
  const stored = [...instances].flatMap((instance): TierUsageJson[] => {
    const bytes = reports.reduce((sum, report) => sum + (report.bytes[instance] ?? 0), 0);
    const afterMs = ages.get(instance);
    return bytes === 0 ? [] : [{ ...storedCost(instance, bytes, prices), ...(afterMs !== undefined && { afterMs }) }];
  });
  const copies = extensions.flatMap((extension) => Object.entries(extension.stored?.(topic) ?? {}));
  return {
    name: topic.name,
    shardCount: topic.shards,
    ...(topic.settings.protected === true && { isProtected: true }),
    engine,
    stored,
    ...Object.fromEntries(copies.filter(([, costs]) => costs.length > 0)),
    perMonth: [...stored, ...copies.flatMap(([, costs]) => costs)].reduce((sum, { perMonth = 0 }) => sum + perMonth, 0),
    requestCost: reports.reduce((sum, { requestCost }) => sum + requestCost, 0),
  };
}

/** The topics whose settings name each engine instance, or that still have segments or a table on it. */
export async function topicsByInstance(
  context: AdminContext,
  topics: readonly Topic[],
): Promise<ReadonlyMap<string, ReadonlySet<Topic>>> {
  const storage = context.storage();
  const found = new Map<string, Set<Topic>>();
  const add = (instance: string, topic: Topic): void =>
    void found.set(instance, (found.get(instance) ?? new Set<Topic>()).add(topic));
  const pace = new Pace(context.clock);
  for (const topic of topics) {
    await pace.turn();
    for (const instance of instancesOf(topic.settings)) add(instance, topic);
    for (const extension of context.topicExtensions)
      for (const { instance } of Object.values(extension.stored?.(topic) ?? {}).flat()) add(instance, topic);
  }
  for (const { instance, shards } of await storage.placement.stored(topics))
    for (const { topic } of shards) add(instance, topic);
  return found;
}

/** The stored bytes and request cost of these topics, by topic id. */
export async function ownUsage(
  context: AdminContext,
  ids: readonly string[],
): Promise<Record<string, TopicUsageReport>> {
  const topics = ids.flatMap((id) => context.storage().topicById(id) ?? []);
  const costs = context.metrics.sums('robust_topic_store_cost_total', 'topic');
  const uses: Record<string, TopicUsageReport> = Object.fromEntries(
    topics.map(({ id, name }) => [id, { bytes: {}, requestCost: costs.get(name) ?? 0 }]),
  );
  await addStored(context, topics, ({ id }) => uses[id]?.bytes ?? {});
  return uses;
}

/** Bytes of all topics, by engine instance. */
export async function ownStored(context: AdminContext): Promise<Record<string, number>> {
  const bytes = {};
  await addStored(context, [...context.storage().topics()], () => bytes);
  return bytes;
}

/** Counts only this node's shards, because only the owner knows the size of a shard's open segment. */
async function addStored(
  context: AdminContext,
  topics: readonly Topic[],
  sumsOf: (topic: Topic) => Record<string, number>,
): Promise<void> {
  const storage = context.storage();
  const stored = await storage.placement.stored(topics);
  const shared = await servicesOf(storage).keptSegments.sharedBytes((id) => storage.topicById(id) !== undefined);
  const { nodeId } = context.status();
  const pace = new Pace(context.clock);
  for (const { instance, shards } of stored)
    for (const { topic, shard, bytes } of shards) {
      const turn = pace.step();
      if (turn !== undefined) await turn;
      if (storage.ownerOf(topic, shard).node !== nodeId) continue;
      const sums = sumsOf(topic);
      sums[instance] =
        (sums[instance] ?? 0) + Math.max(0, bytes - (shared.get(`${topic.id}/${shard}/${instance}`) ?? 0));
    }
}
