/** Asks the shards where a period starts and ends, and whether its records are gone. */
import type { Clock, StorageAdapter, Topic } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { retryUntil } from '../../retry-until.ts';
import type { Offsets } from './period.ts';
import type { RuleSet } from './rule-set.ts';

const MAX_CONCURRENT_LOOKUPS = 16;

interface Context {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
}

/** @returns null if a shard does not answer in time */
export async function startsOf(ctx: Context, rules: RuleSet, timeoutMs: number): Promise<Offsets | null> {
  const { storage, clock } = ctx;
  const topics = [...rules.topics].flatMap((name) => storage.topic(name) ?? []);
  const starts = retryUntil(clock, clock.monotonic() + timeoutMs, () => committedIn(ctx, topics)).catch(() => null);
  return (await settlesWithin(clock, timeoutMs, starts)) ? await starts : null;
}

/** Leaves out the topics that have only their own MQTT name under both sets of rules. @throws as `Shard.offsets` */
export function endsOf(ctx: Context, rules: RuleSet, next: RuleSet): Promise<Offsets> {
  const isAffected = (topic: Topic): boolean =>
    rules.topics.has(topic.name) || (rules.reads(topic) && (next.topics.has(topic.name) || !next.reads(topic)));
  return committedIn(ctx, [...ctx.storage.topics()].filter(isAffected));
}

/** Whether no record below these offsets is left. @throws as `Shard.offsets` */
export async function isEmptyBelow({ storage }: Context, ends: Offsets): Promise<boolean> {
  for (const [id, offsets] of Object.entries(ends)) {
    const topic = storage.topicById(id);
    if (topic === undefined && !(await storage.isDeleted(id))) return false;
    for (const shard of topic === undefined ? [] : storage.shards(topic))
      if ((await shard.offsets()).logStart < (offsets[shard.index] ?? 0)) return false;
  }
  return true;
}

async function committedIn({ storage, clock }: Context, topics: readonly Topic[]): Promise<Offsets> {
  const ends: Record<string, number[]> = {};
  for (const topic of topics)
    ends[topic.id] = await new Pace(clock).map(
      storage.shards(topic),
      async (shard) => (await shard.offsets()).committed,
      MAX_CONCURRENT_LOOKUPS,
    );
  return ends;
}
