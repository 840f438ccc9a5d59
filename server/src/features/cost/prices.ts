/** Prices stored bytes. The Admin API, the metrics and the CLI all take their figures from here. */
import type { EngineForecast, Storage } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { BILLED_GB, retainedBytes } from '@robustmq/core/internal/engine';

/** The monthly cost of 1 GiB of records by engine instance; undefined if the engine has no price. */
export type StoragePrices = ReadonlyMap<string, number | undefined>;

export interface StoredCost {
  readonly instance: string;
  readonly bytes: number;
  /** The cost of storing these bytes, if the engine has a price. */
  readonly perMonth?: number;
}

/** A load large enough that one-time costs and small-object overhead are negligible. */
const REFERENCE_LOAD = {
  topics: 1,
  bytesPerSecond: 1e6,
  recordBytes: 1000,
  retentionMs: 365 * 86_400_000,
  segmentBytes: 2 ** 28,
  segmentMs: 3_600_000,
  archived: true,
  manifestIntervalMs: 60_000,
};

export function storagePrices(engines: readonly ConfiguredEngine[], storage: Storage): StoragePrices {
  const nodes = nodeCountOf(storage);
  return new Map(engines.map((engine) => [engine.name, perGbMonthOf(engine, nodes)]));
}

export function storedCost(instance: string, bytes: number, prices: StoragePrices): StoredCost {
  const price = prices.get(instance);
  return { instance, bytes, ...(price !== undefined && { perMonth: (bytes / BILLED_GB) * price }) };
}

export function priceCaveats(engines: readonly ConfiguredEngine[]): string[] {
  return engines.flatMap((engine) => {
    const caveat = referenceForecast(engine)?.caveat;
    return caveat === undefined ? [] : `${engine.name}: ${caveat}`;
  });
}

/** A forecast for reading what does not depend on the load. */
export function referenceForecast({ definition, config }: ConfiguredEngine, nodes = 1): EngineForecast | undefined {
  return definition.forecast?.(config, { ...REFERENCE_LOAD, nodes });
}

export function nodeCountOf(storage: Storage): number {
  return Math.max(1, storage.placement.nodes().length);
}

/** The monthly cost of a GiB of records, including all copies, according to the engine's forecast. */
function perGbMonthOf(engine: ConfiguredEngine, nodes: number): number | undefined {
  const forecast = referenceForecast(engine, nodes);
  return (
    forecast && (forecast.storagePerMonth * BILLED_GB) / Math.min(forecast.storedBytes, retainedBytes(REFERENCE_LOAD))
  );
}
