/** A queue's totals and lengths under RabbitMQ's names, and their rates. */
import type { BrokerContext, QueueTotals, Shard } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import type { KnownQueue } from '../topology/catalog.ts';
import type { Json } from './json.ts';

/** RabbitMQ's default sample interval. */
export const RATE_WINDOW_MS = 5000;

const TOTALS = {
  publish: 'published',
  deliver_get: 'delivered',
  redeliver: 'redelivered',
  ack: 'acknowledged',
} as const;
const NAMES = Object.keys(TOTALS) as (keyof typeof TOTALS)[]; // `Object.keys` loses the type of the keys

export type Stats = Partial<Record<keyof typeof TOTALS, { total: number; rate: number }>>;

interface Sample {
  readonly at: number;
  readonly totals: QueueTotals;
}

interface LengthSample {
  readonly at: number;
  readonly timestamp: number;
  readonly lengths: Readonly<Record<string, number>>;
}

interface Window<T> {
  readonly older: T;
  readonly newer: T;
}

/**
 * Computes rates from the totals that earlier requests to this node saw, so that queues that nobody asks about cost
 * nothing. A rate covers at least the window, or the time since the previous request if that is longer.
 */
export class MessageStats {
  readonly #ctx: Pick<BrokerContext, 'storage' | 'clock'>;
  readonly #samples = new WeakMap<KnownQueue, Window<Sample>>();
  readonly #lengths = new WeakMap<KnownQueue, Window<LengthSample>>();

  constructor(ctx: Pick<BrokerContext, 'storage' | 'clock'>) {
    this.#ctx = ctx;
  }

  async of(known: KnownQueue, totals: QueueTotals): Promise<Stats> {
    const stats = this.#sample(known, totals);
    if (known.identity.node !== undefined || totals.published === 0) return stats;
    const rate = await this.#publishRate(known).catch(() => undefined);
    return rate === undefined ? stats : { ...stats, publish: { total: totals.published ?? 0, rate } };
  }

  /** For a queue from `idleCounts`. */
  ofIdle(known: KnownQueue, totals: QueueTotals): Stats {
    const stats = this.#sample(known, totals);
    if (known.identity.node === undefined) stats.publish = { total: totals.published ?? 0, rate: 0 };
    return stats;
  }

  /**
   * `NAME_details` for each length: its change per second and, if `maxAgeMs` is positive, the up to three samples that
   * requests have taken in that time, newest first.
   */
  lengthDetails(known: KnownQueue, lengths: LengthSample['lengths'], maxAgeMs: number): Json {
    const { clock } = this.#ctx;
    const now = { at: clock.monotonic(), timestamp: Math.round(clock.wall()), lengths };
    const { older, newer } = advance(this.#lengths.get(known), now);
    this.#lengths.set(known, { older, newer });
    const seconds = Math.max(now.at - older.at, RATE_WINDOW_MS) / 1000;
    const recent = [...new Set([now, newer, older])].filter(({ at }) => now.at - at < maxAgeMs);
    const details = Object.entries(lengths).map(([name, length]) => {
      const rate = rounded((length - (older.lengths[name] ?? 0)) / seconds);
      const samples = recent.map((each) => ({ sample: each.lengths[name], timestamp: each.timestamp }));
      return [`${name}_details`, { rate, ...(samples.length > 0 && { samples }) }];
    });
    return Object.fromEntries(details);
  }

  #sample(known: KnownQueue, totals: QueueTotals): Stats {
    const now = { at: this.#ctx.clock.monotonic(), totals };
    const kept = this.#samples.get(known);
    // totals restart when the queue moves to another node
    const isReset = kept === undefined || NAMES.some((name) => count(now, name) < count(kept.newer, name));
    const samples = advance(isReset ? undefined : kept, now);
    this.#samples.set(known, samples);
    const seconds = Math.max(now.at - samples.older.at, RATE_WINDOW_MS) / 1000;
    const stats: Stats = {};
    for (const name of NAMES) {
      const total = count(now, name);
      stats[name] = { total, rate: (total - count(samples.older, name)) / seconds };
    }
    return stats;
  }

  /** Read from the queue's topic, so that an autoscaler's first request already gets the current rate. */
  async #publishRate({ topicName }: KnownQueue): Promise<number | undefined> {
    const { storage, clock } = this.#ctx;
    const topic = storage.topic(topicName);
    if (topic === undefined) return undefined;
    const since = clock.wall() - RATE_WINDOW_MS;
    const counts = await Promise.all(storage.shards(topic).map((shard) => recordsSince(shard, since)));
    return (1000 * counts.reduce((sum, records) => sum + records, 0)) / RATE_WINDOW_MS;
  }
}

export function addStats(sums: Stats, stats: Stats): void {
  for (const name of NAMES) {
    sums[name] ??= { total: 0, rate: 0 };
    const [sum, one] = [sums[name], stats[name]];
    sum.total += one?.total ?? 0;
    sum.rate += one?.rate ?? 0;
  }
}

export function statsToJson(stats: Stats): Json {
  return Object.fromEntries(
    Object.entries(stats).flatMap(([name, { total, rate }]) => [
      [name, total],
      [`${name}_details`, { rate: rounded(rate) }],
    ]),
  );
}

function advance<T extends { readonly at: number }>(kept: Window<T> | undefined, now: T): Window<T> {
  if (kept === undefined) return { older: now, newer: now };
  return now.at - kept.newer.at >= RATE_WINDOW_MS ? { older: kept.newer, newer: now } : kept;
}

function rounded(rate: number): number {
  return Math.round(rate * 1000) / 1000;
}

function count({ totals }: Sample, name: keyof Stats): number {
  return totals[TOTALS[name]] ?? 0;
}

async function recordsSince(shard: Shard, timestamp: number): Promise<number> {
  const first = await shard.offsetForTimestamp(timestamp);
  return first === undefined ? 0 : lagFrom(first.offset, await shard.offsets());
}
