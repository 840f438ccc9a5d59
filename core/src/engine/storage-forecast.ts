import type { EngineForecast, ForecastLoad } from './cost.ts';

/** AWS, Azure and Google Cloud all write "GB" for this many bytes. */
export const BILLED_GB: number = 2 ** 30;

/**
 * The cost forecast for an engine that pays for capacity but not for requests. `perGbMonth` is the price of 2^30
 * bytes for a month.
 */
export function storageForecast(storedBytes: number, perGbMonth: number): EngineForecast {
  return {
    putsPerHour: 0,
    getsPerHour: 0,
    storedBytes,
    requestsPerMonth: 0,
    storagePerMonth: (storedBytes / BILLED_GB) * perGbMonth,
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
