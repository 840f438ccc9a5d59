/** Prices traffic between zones. */
import type { Config } from '@robustmq/core/internal/config';
import { BILLED_GB } from '@robustmq/core/internal/engine';

const MONTH_SECONDS = 730 * 3600;

export interface ZonedLoad {
  readonly bytesPerSecond: number;
  readonly cluster?: { readonly nodes: number; readonly zones: number };
  readonly perGbBetweenZones?: number;
}

export function zonePriceOf({ cluster }: Config): number {
  return cluster.prices?.perGbBetweenZones ?? 0;
}

export function trafficPerMonth(crossZoneBytesPerSecond: number, perGbBetweenZones = 0): number {
  return ((crossZoneBytesPerSecond * MONTH_SECONDS) / BILLED_GB) * perGbBetweenZones;
}

/** The cost of producing the load, or of consuming it once, if clients use shards regardless of their zone. */
export function clientTrafficPerMonth({ bytesPerSecond, cluster, perGbBetweenZones }: ZonedLoad): number {
  return trafficPerMonth(bytesPerSecond * (1 - 1 / (cluster?.zones ?? 1)), perGbBetweenZones);
}
