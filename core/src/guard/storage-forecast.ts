import type { EngineForecast, ForecastLoad } from '../engine.ts';

const GB = 1e9;

/**
 * The cost forecast for an engine that pays for capacity but not for requests. `perGbMonth` is the price of 1 GB for a
 * month.
 */
export function storageForecast(storedBytes: number, perGbMonth: number): EngineForecast {
  return {
    putsPerHour: 0,
    getsPerHour: 0,
    storedBytes,
    requestsPerMonth: 0,
    storagePerMonth: (storedBytes / GB) * perGbMonth,
    isThrottled: false,
  };
}

/** The steady-state size of a load, once retention applies. */
export function retainedBytes({
  bytesPerSecond,
  retentionMs,
}: Pick<ForecastLoad, 'bytesPerSecond' | 'retentionMs'>): number {
  return (bytesPerSecond * retentionMs) / 1000;
}
