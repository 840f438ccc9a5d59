import type { Topic, TopicSettings } from '@robustmq/core';
import { isUnhealthy } from '@robustmq/core/internal/engine';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { archiveTiers } from '@robustmq/core/internal/settings';
import { storedBatchWarnings } from '@robustmq/core/internal/topics';
import type { AdminContext } from '../../admin/context.ts';

const LOOKUP_MS = 2000;

/** Warns of a new engine or tier that may not take the stored batches, unless all segments are known to be smaller. */
export async function moveWarnings(context: AdminContext, before: Topic, after: Topic): Promise<string[]> {
  const limitOf = (instance: string): number | undefined =>
    context.engines().find(({ name }) => name === instance)?.definition.capabilities.maxBatchBytes;
  const possible = storedBatchWarnings({ before, after }, limitOf);
  if (possible.length === 0) return [];
  const largest = largestSegmentBytes(context, before).catch(() => undefined);
  if (!(await settlesWithin(context.clock, LOOKUP_MS, largest))) return possible;
  return storedBatchWarnings({ before, after }, limitOf, await largest);
}

/**
 * Warns of each new engine, tier or store that takes no records on this node now.
 * @param before undefined for a new topic
 */
export function healthWarnings(
  context: AdminContext,
  before: TopicSettings | undefined,
  after: TopicSettings,
): string[] {
  const { engines } = context.storage().environment;
  const usesOf = (settings: TopicSettings): (readonly [instance: string | undefined, result: string])[] => [
    [settings.engine, 'producers cannot write'],
    ...archiveTiers(settings).map(({ to }) => [to, 'no records move there'] as const),
    ...context.topicExtensions.map(({ store }) => [store?.(settings), 'nothing is copied there'] as const),
  ];
  const known = new Set(before && usesOf(before).map(String));
  return usesOf(after).flatMap((use) => {
    const [name = '', result] = use;
    const health = engines.get(name)?.health;
    if (known.has(String(use)) || health === undefined || !isUnhealthy(health)) return [];
    return `engine ${name} ${health.status === 'full' ? 'is full' : 'has failed'}, so ${result} until it works again. For the cause, run: robust-server status`;
  });
}

async function largestSegmentBytes(context: AdminContext, topic: Topic): Promise<number> {
  const shards = context.storage().shards(topic);
  const segments = (await Promise.all(shards.map((shard) => shard.segments()))).flat();
  const sizes = segments.map(({ state, bytes }) => (state === 'RECOVERING' ? Number.POSITIVE_INFINITY : bytes));
  return sizes.reduce((largest, bytes) => Math.max(largest, bytes), 0);
}
