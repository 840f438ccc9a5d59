/** Counts the messages that RocketMQ clients send and get, for `mqadmin`. Each node keeps its own counts in memory. */

import type { Clock } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';
import type { Callers } from './callers.ts';
import type { NodeService, OtherNodes } from './other-nodes.ts';
import type { Caller, TrafficCount } from './port.ts';

const PERIODS_MS = [60_000, 3_600_000, 86_400_000] as const;
const BUCKETS_PER_PERIOD = 12;
const MAX_SERIES = 5000;

export class Traffic {
  readonly #clock: Clock;
  readonly #callers: Callers;
  readonly #series = lruCache<string, readonly SlidingCount[]>(MAX_SERIES);
  readonly #service: NodeService<{ readonly key: string }, readonly number[]>;

  constructor(clock: Clock, callers: Callers, others: OtherNodes) {
    this.#clock = clock;
    this.#callers = callers;
    this.#service = others.serve('traffic', ({ key }) => this.#localSums(key));
  }

  /** With a group, the messages were delivered to it. Otherwise they were sent to the topic. */
  add(count: number, topic: string, group?: string): void {
    const now = this.#clock.monotonic();
    this.#addTo(keyOf(topic, group), count, now);
    this.#addTo(group === undefined ? 'in' : 'out', count, now);
  }

  async of(caller: Caller, topic: string, group?: string): Promise<readonly TrafficCount[]> {
    this.#callers.requireTopic(caller, 'describe', topic);
    if (group !== undefined) this.#callers.requireGroup(caller, 'describe', group);
    return await this.#gather(keyOf(topic, group));
  }

  async totalRate(direction: 'in' | 'out'): Promise<number> {
    return (await this.#gather(direction))[0]?.tps ?? 0;
  }

  #addTo(key: string, count: number, now: number): void {
    const series = this.#series.get(key) ?? PERIODS_MS.map((ms) => new SlidingCount(ms / BUCKETS_PER_PERIOD));
    for (const period of series) if (period.add(count, now)) this.#series.set(key, series);
  }

  /** A node that does not answer is left out. */
  async #gather(key: string): Promise<TrafficCount[]> {
    const all = await this.#service.gatherAvailable({ key });
    return PERIODS_MS.map((ms, at) => {
      const sum = all.reduce((total, sums) => total + (sums[at] ?? 0), 0);
      return { sum, tps: (1000 * sum) / ms };
    });
  }

  #localSums(key: string): number[] {
    return this.#series.get(key)?.map((period) => period.sum(this.#clock.monotonic())) ?? [];
  }
}

function keyOf(topic: string, group = ''): string {
  return `${topic}@${group}`;
}

class SlidingCount {
  readonly #bucketMs: number;
  /** Newest first. */
  readonly #buckets: { readonly index: number; count: number }[] = [];

  constructor(bucketMs: number) {
    this.#bucketMs = bucketMs;
  }

  /** @returns whether it began a new bucket */
  add(count: number, now: number): boolean {
    const index = Math.floor(now / this.#bucketMs);
    const newest = this.#buckets[0];
    if (newest?.index === index) newest.count += count;
    else if (this.#buckets.unshift({ index, count }) > BUCKETS_PER_PERIOD + 1) this.#buckets.pop();
    return newest?.index !== index;
  }

  /** The bucket in which the period begins counts in proportion. */
  sum(now: number): number {
    const start = now / this.#bucketMs - BUCKETS_PER_PERIOD;
    const shareOf = (index: number): number => Math.min(1, Math.max(0, index + 1 - start));
    return Math.round(this.#buckets.reduce((sum, { index, count }) => sum + count * shareOf(index), 0));
  }
}
