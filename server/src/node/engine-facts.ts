/** The space usage of an engine instance, as far as the node can determine from outside the engine. */
import { statfs } from 'node:fs/promises';
import type { Clock } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { blockBytesOf } from '@robustmq/core/internal/runtime';
import type { PrometheusMetrics, Sample } from '../metrics/prometheus.ts';
import { SlowReading } from '../metrics/slow-reading.ts';
import { isJournal } from './journal.ts';

const DISK_TIMEOUT_MS = 2000;

export interface NodeEngine extends ConfiguredEngine {
  /** The directory that the node has assigned to it. */
  readonly dir: string;
}

export interface SpaceUsage {
  readonly of: 'disk' | 'memory';
  /** For a disk, includes the space used by other programs. */
  readonly usedBytes: number;
  readonly limitBytes: number;
}

export async function spaceUsageOf(engine: NodeEngine, metrics: PrometheusMetrics): Promise<SpaceUsage | undefined> {
  const metric = (family: string): number | undefined => metrics.sums(family, 'instance').get(engine.name);
  const limitBytes = metric('robust_memory_engine_limit_bytes');
  if (limitBytes === undefined) return await diskUsageOf(engine);
  return { of: 'memory', usedBytes: metric('robust_memory_engine_used_bytes') ?? 0, limitBytes };
}

export function addDiskUsageMetric(metrics: PrometheusMetrics, engines: readonly NodeEngine[], clock: Clock): void {
  const sample = async (engine: NodeEngine): Promise<Sample[]> => {
    const disk = await diskUsageOf(engine);
    return disk === undefined ? [] : [{ value: disk.usedBytes / disk.limitBytes, labels: { instance: engine.name } }];
  };
  // instances are added and removed while the node runs
  const readings = new WeakMap<NodeEngine, SlowReading<Sample[]>>();
  const refresh = (engine: NodeEngine): Promise<void> => {
    const reading = readings.get(engine) ?? new SlowReading(clock, DISK_TIMEOUT_MS, () => sample(engine));
    readings.set(engine, reading);
    return reading.refresh();
  };
  metrics.beforeScrape(async () => {
    await Promise.all(engines.map(refresh));
  });
  metrics.gauges('robust_disk_used_ratio', 'How full the file system of an engine instance is, from 0 to 1', async () =>
    engines.flatMap((engine) => readings.get(engine)?.value ?? []),
  );
}

async function diskUsageOf(engine: NodeEngine): Promise<SpaceUsage | undefined> {
  const { definition, config, dir } = engine;
  const { placement, durability } = definition.capabilities;
  if (!isJournal(engine) && (placement !== 'node' || durability === 'none')) return undefined;
  const disk = await statfs(typeof config.dir === 'string' ? config.dir : dir).catch(() => undefined);
  if (disk === undefined || disk.blocks === 0) return undefined;
  // as in df, blocks reserved for root do not count as capacity
  const usedBytes = (disk.blocks - disk.bfree) * blockBytesOf(disk);
  return { of: 'disk', usedBytes, limitBytes: usedBytes + disk.bavail * blockBytesOf(disk) };
}
