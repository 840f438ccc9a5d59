/** Prices scheduled snapshots. */
import type { TopicSettings } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import type { Load, PolicyForecast } from '../cost/policy.ts';
import { type StoredCost, storedCost } from '../cost/prices.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MONTH_MS = 730 * HOUR_MS;
export const DEFAULT_KEEP_MS: number = 7 * DAY_MS;
/** Includes one LIST, which is billed as a PUT. DELETEs are free. */
const PUTS_PER_SNAPSHOT = 4.3;
const GETS_PER_SNAPSHOT = 2;
/** A file of new records has 1 to 4 MiB. */
const BYTES_PER_PUT = 2 * 2 ** 20;

export interface BackupCost extends StoredCost {
  readonly requestsPerMonth?: number;
}

/** Undefined without a schedule. `newBytes` is what each snapshot adds. */
export function backupCost({ snapshots, engines }: Config, bytes: number, newBytes: number): BackupCost | undefined {
  const { every, engine: instance = 'snapshots.dir' } = snapshots ?? {};
  if (every === undefined) return undefined;
  const engine = engines.find(({ name }) => name === instance);
  const prices = engine?.definition.tablePrices?.(engine.config);
  if (prices === undefined) return { instance, bytes };
  const each = (PUTS_PER_SNAPSHOT + newBytes / BYTES_PER_PUT) * prices.perPut + GETS_PER_SNAPSHOT * prices.perGet;
  const stored = storedCost(instance, bytes, new Map([[instance, prices.perGbMonth]]));
  return { ...stored, requestsPerMonth: (each * MONTH_MS) / every };
}

export function forecastBackup(
  config: Config,
  { archive, cleanup, segment }: TopicSettings,
  { tiers }: PolicyForecast,
  { bytesPerSecond, retentionMs, topics }: Load,
): BackupCost | undefined {
  const { every, keep = DEFAULT_KEEP_MS, copyArchives } = config.snapshots ?? {};
  if (every === undefined) return undefined;
  const bytesPerMs = bytesPerSecond / 1000;
  const listed = tiers.find(
    (tier) => config.engines.find(({ name }) => name === tier.instance)?.definition.openArchive,
  );
  const openMs = Math.min(segment.ms, (segment.bytes * topics) / bytesPerMs);
  const leavesOut = listed !== undefined && !copyArchives && cleanup === 'delete';
  // the span of records that one snapshot holds
  const spanMs = Math.min(retentionMs, leavesOut ? (archive.within ?? (listed.fromMs || openMs)) : retentionMs);
  // each older snapshot that is kept adds the records that the next one lacks
  const addedMs = (fromAgeMs: number, toAgeMs: number): number =>
    Math.max(0, Math.min(keep, toAgeMs) - fromAgeMs) * Math.min(1, spanMs / Math.max(every, fromAgeMs));
  const storedMs = spanMs + addedMs(0, HOUR_MS) + addedMs(HOUR_MS, DAY_MS) + addedMs(DAY_MS, keep);
  return backupCost(config, Math.round(storedMs * bytesPerMs), Math.min(every, spanMs) * bytesPerMs);
}
