import { type MemoryShare, registerPools } from '@robustmq/core/internal/runtime';
import { COMMIT } from '../commit.ts';
import type { Readiness } from '../node/readiness.ts';
import { VERSION } from '../version.ts';
import type { PrometheusMetrics } from './prometheus.ts';

/** Gauges for the node's request memory, readiness and build. */
export function addNodeMetrics(metrics: PrometheusMetrics, memory: MemoryShare, readiness: Readiness): void {
  metrics.gauge('robust_memory_used_bytes', 'Memory that requests hold between socket and engine', () => memory.used);
  metrics.gauge('robust_memory_limit_bytes', 'Limit for the memory that requests hold', () => memory.limit);
  registerPools(metrics, 'node', { requests: { limit: memory.limit, used: () => memory.used } });
  metrics.gauge('robust_ready', '1 when /readyz reports the node as ready', () => (readiness.get().ready ? 1 : 0));
  for (const part of ['process', 'meta', 'engine'])
    metrics.gauge(
      'robust_restart_needed',
      '1 when /livez fails because of this `part`: process, meta or engine',
      () => Number(readiness.failures().some(({ where }) => where === part)),
      { part },
    );
  metrics.gauge('robust_warnings', 'Warnings in the body of /readyz', () => readiness.get().warnings.length);
  metrics.gauge(
    'robust_build_info',
    'Always 1. The labels are `version` and `commit`, which is empty if unknown',
    () => 1,
    { version: VERSION, commit: COMMIT ?? '' },
  );
}
