import { MemoryShare } from './memory.ts';
import type { Metrics } from './world.ts';

export interface MemoryPool {
  /** Absent if the pool has no limit for the whole node. */
  readonly limit?: number;
  used(): number;
}

/**
 * Adds pools and caches to the node's memory account, which reads them from these metrics. Each is named `OWNER.KEY`.
 * @param owner the section of the configuration, such as `engines.local`
 */
export function registerPools(metrics: Metrics, owner: string, pools: Readonly<Record<string, MemoryPool>>): void {
  for (const [key, { limit, used }] of Object.entries(pools)) {
    const labels = { pool: `${owner}.${key}` };
    metrics.gauge('robust_memory_pool_used_bytes', 'Bytes that a pool or cache holds, by `pool`', used, labels);
    if (limit !== undefined)
      metrics.gauge('robust_memory_pool_limit_bytes', 'Limit of a pool or cache, by `pool`', () => limit, labels);
  }
}

/** Creates and registers a pool of a broker. */
export function openShare(
  broker: { readonly metrics: Metrics; readonly instance: string },
  name: string,
  limit: number,
): MemoryShare {
  const share = new MemoryShare(name, limit);
  registerPools(broker.metrics, `brokers.${broker.instance}`, { [name]: { limit, used: () => share.used } });
  return share;
}
