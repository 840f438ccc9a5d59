import type { BrokerContext } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { type TtlPeriod, withPeriod } from '../../model/ttl-history.ts';
import type { Catalog, KnownHost, KnownQueue } from '../catalog.ts';
import { ttlHistoryKeyOf } from '../entries.ts';
import { integerOf } from '../fields.ts';
import { MAX_DELETES_PER_COMMIT, type TopologyRows } from '../rows.ts';
import { applyPolicies, type HostPolicies } from './applied.ts';

/** How long a policy change waits for shards that no node is serving. */
const OFFSETS_TIMEOUT_MS = 3000;
/** Bounds the size of a row. */
const MAX_SHARDS = 1024;
const COMMIT_CONCURRENCY = 64;

type Dependencies = Pick<BrokerContext, 'clock' | 'storage'>;

/** Stores the TTL histories of topic-backed queues. */
export class TtlHistories {
  readonly #ctx: Dependencies;
  readonly #catalog: Catalog;
  readonly #rows: TopologyRows;

  constructor(ctx: Dependencies, catalog: Catalog, rows: TopologyRows) {
    this.#ctx = ctx;
    this.#catalog = catalog;
    this.#rows = rows;
  }

  /**
   * Call this before the host's policies become `after`. It ends the current period of each queue whose TTL
   * would change. What it stores is also true if the policies are then left unchanged.
   * @throws META_UNAVAILABLE
   */
  async endPeriods(host: KnownHost, after: HostPolicies): Promise<void> {
    const { clock, storage } = this.#ctx;
    const ending: ({ readonly queue: KnownQueue; readonly starts: number[] } & Omit<TtlPeriod, 'endedAt'>)[] = [];
    const reads: Promise<unknown>[] = [];
    await new Pace(clock).map([...host.queues.values()], (queue) => {
      if (queue.identity.node !== undefined) return;
      const ttlMs = ttlUnder(host, queue);
      const topic = storage.topic(queue.topicName);
      if (topic === undefined || ttlMs === ttlUnder(after, queue)) return;
      const shards = storage.shards(topic).slice(0, MAX_SHARDS);
      const ends = shards.map((): number | null => null);
      const starts: number[] = [];
      const read = shards.map(async (shard) => {
        const { logStart, committed } = await shard.offsets();
        ends[shard.index] = committed;
        // the shards beyond the limit may still have messages of any period
        if (shards.length < MAX_SHARDS) starts[shard.index] = logStart;
      });
      reads.push(Promise.allSettled(read));
      ending.push({ queue, starts, ttlMs, ends });
    });
    await settlesWithin(clock, OFFSETS_TIMEOUT_MS, Promise.all(reads));
    const endedAt = clock.wall();
    while (ending.length > 0) {
      const some = ending.splice(-COMMIT_CONCURRENCY);
      await Promise.all(
        some.map(({ queue, starts, ...period }) => this.#append(queue, { ...period, endedAt }, starts)),
      );
    }
  }

  /** Deletes the histories of deleted queues that are not kept. */
  async deleteOrphans(): Promise<void> {
    const keys: string[] = [];
    const kept = new Set(this.#rows.kept.values().map(({ queue }) => ttlHistoryKeyOf(queue.id)));
    await new Pace(this.#ctx.clock).map(this.#rows.entries(), ([key, row]) => {
      if (kept.has(key)) return;
      if (row.kind === 'ttl-history' && this.#catalog.byId(row.queue) === undefined && !this.#rows.isAhead(key))
        keys.push(key);
    });
    while (keys.length > 0) await this.#rows.commit({ deletes: keys.splice(-MAX_DELETES_PER_COMMIT) });
  }

  async #append({ id, identity }: KnownQueue, period: TtlPeriod, starts: readonly number[]): Promise<void> {
    const { vhost, ttlHistory = [] } = identity;
    const periods = withPeriod(ttlHistory, period, starts);
    if (periods === ttlHistory) return;
    await this.#rows.commit({ puts: [[ttlHistoryKeyOf(id), { kind: 'ttl-history', vhost, queue: id, periods }]] });
  }
}

function ttlUnder(policies: HostPolicies, queue: KnownQueue): number | null {
  return integerOf(applyPolicies(policies, queue, queue.applied).effective.get('x-message-ttl')) ?? null;
}
