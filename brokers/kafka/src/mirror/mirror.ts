import { setMaxListeners } from 'node:events';
import { type Metrics, StorageError, type Topic } from '@robustmq/core';
import { registerPools } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { Comparer } from './compare/comparer.ts';
import { summarize } from './compare/summary.ts';
import { type MirrorContext, mirroredTopic } from './context.ts';
import { EngineBudgets } from './engine-budgets.ts';
import { notReady, reasonOf } from './errors.ts';
import { Followers } from './followers.ts';
import { KeyChecks } from './key-checks.ts';
import { LateCopier } from './late-copier.ts';
import { Promotion } from './promotion.ts';
import { Renames } from './renames.ts';
import { Reports } from './reports.ts';
import { Source } from './source.ts';
import { listOffsets } from './source-view.ts';
import type { MirrorControl } from './status.ts';

export interface MirrorOptions extends Omit<MirrorContext, 'mirrors' | 'budgets' | 'signal'> {
  readonly sources: readonly SourceConfig[];
  readonly metrics: Metrics;
  /** No fetch starts while this much waits for an engine. Each broker of a source may still deliver one response. */
  readonly waitingBytes: number;
}

/** Starts this node's part of all mirrors. Returns at once, and contacts the sources in the background. */
export function openMirror(options: MirrorOptions): MirrorControl {
  const closing = new AbortController();
  // one for each fetcher
  setMaxListeners(0, closing.signal);
  const budgets = new EngineBudgets(options.waitingBytes);
  registerPools(options.metrics, 'sources', { fetched: { used: () => budgets.usedBytes } });
  const context = { ...options, mirrors: servicesOf(options.storage).mirrors, budgets, signal: closing.signal };
  const sources = new Map(options.sources.map((config) => [config.name, new Source(context, config)]));
  const followers = new Followers(context, sources);
  const following = followers.run();
  const reports = new Reports(context, sources, followers);
  const comparer = new Comparer(context, sources, reports);
  const promotion = new Promotion(context, sources, reports, comparer);
  const keyChecks = [...sources.values()].map(({ config }) => new KeyChecks(context, config, comparer));
  const lateCopier = new LateCopier(context, sources);
  const renames = new Renames(context, sources, reports);

  function mirrorNamed(name: string): { readonly topic: Topic; readonly source: Source } {
    const topic = mirroredTopic(context, name);
    if (topic.mirror === undefined)
      throw new StorageError('INVALID_ARGUMENT', `the topic ${name} has been promoted`, {
        hint: 'It is no longer a mirror. To see whether its source has records that were not copied, run: robust-server mirror status',
      });
    const source = sources.get(topic.mirror.source);
    if (source !== undefined) return { topic, source };
    throw notReady(`the configuration lacks the source ${topic.mirror.source}`, 'Add it to sources on every node');
  }

  return {
    status: () => reports.ofCluster(),
    localStatus: () => reports.ofNode(),
    verify: async (selection) => summarize(await comparer.compare(selection, 'verify')),
    checkPromotion: async (selection) => summarize(await comparer.compare(selection, 'dry run'), { mayBeEmpty: true }),
    promote: (options) => promotion.promote(options),
    copyLate: async (name, how) => await lateCopier.copy(mirroredTopic(context, name), how),
    async resume(name, { acceptGap = false } = {}) {
      if (context.storage.topic(name) === undefined && (await context.mirrors.forgetPromotion(name))) return;
      const { topic, source } = mirrorNamed(name);
      await context.mirrors.setKeyCheck(topic, ['failed'], 'due');
      const skippable = acceptGap && topic.mirror?.stop?.skippable;
      if (skippable) await context.mirrors.skip(topic, skippable);
      else await context.mirrors.resume(topic, acceptGap ? await logStartsOf(source, topic) : undefined);
    },
    async close() {
      closing.abort();
      for (const part of [promotion, lateCopier, ...keyChecks, renames, reports, ...sources.values()]) part.close();
      await following;
    },
  };
}

async function logStartsOf(source: Source, topic: Topic): Promise<Record<number, number>> {
  try {
    const routes = (await source.refresh()).routesOf(topic);
    const startOf = await listOffsets(source.client, routes, 'start');
    return Object.fromEntries(routes.map((route) => [route.partition, startOf(route)]));
  } catch (error) {
    throw notReady(`the gap cannot be determined: ${reasonOf(error)}`, 'Nothing was changed');
  }
}
