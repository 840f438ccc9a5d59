/** Prices Iceberg tables, and forecasts their requests by the rules that the tables package follows. */
import type { EngineDefinition, EngineForecast, TopicSettings } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { BILLED_GB } from '@robustmq/core/internal/engine';
import {
  TABLE_FAN_IN,
  TABLE_MAX_OPEN_MANIFESTS,
  TABLE_SNAPSHOTS_IN_ROW,
  TABLES_DEFAULTS,
  tableChunkBytes,
  tableSettingsOf,
} from '@robustmq/core/internal/settings';
import type { TableSummary } from '@robustmq/tables';
import type { PolicyForecast } from '../cost/policy.ts';
import { type StoredCost, storedCost } from '../cost/prices.ts';

const HOUR_MS = 3_600_000;
const MONTH_HOURS = 730;
/** Unlimited retention is priced as one year. Rows outlast a limited one by half a day on average. */
const YEAR_MS = 365 * 24 * HOUR_MS;
const HALF_DAY_MS = 12 * HOUR_MS;
/** Besides data files, a version has a manifest, a manifest list, a metadata file and the version hint. */
const PUTS_PER_VERSION = 4;
/** Each commit adds a manifest to the one that the last compaction left. */
const COMMITS_PER_COMPACTION = TABLE_MAX_OPEN_MANIFESTS - 1;

export interface TableLoad {
  readonly bytesPerSecond: number;
  readonly recordBytes: number;
  /** The number of tables that share the load. */
  readonly tables: number;
  /** The setting `tables.memoryBytes`. */
  readonly memoryBytes: number | undefined;
}

export interface TableForecast extends Pick<EngineForecast, 'putsPerHour' | 'getsPerHour'> {
  readonly store: string;
  readonly retentionMs: number;
  /** Assumes that the table is as large as the same records in the log. */
  readonly storedBytes: number;
  /** Both are absent if the store has no prices. */
  readonly requestsPerMonth?: number;
  readonly storagePerMonth?: number;
}

export interface WithTableForecast {
  readonly table?: TableForecast;
}

export interface TableUsageJson {
  /** The data files of a topic's tables, by store. Absent if it has none. */
  readonly tables?: readonly StoredCost[];
}

/** Undefined if the settings have no table. */
export function forecastTable(
  engines: readonly ConfiguredEngine[],
  settings: TopicSettings,
  load: TableLoad,
): TableForecast | undefined {
  const table = tableSettingsOf(settings);
  if (table === undefined) return undefined;
  const { putsPerHour, getsPerHour } = hourlyRequests(table.every, load);
  const retentionMs = table.retention < 0 ? YEAR_MS : table.retention + HALF_DAY_MS;
  const storedBytes = Math.round((load.bytesPerSecond * retentionMs) / 1000);
  const prices = tablePricesOf(engines, table.to);
  return {
    store: table.to,
    retentionMs,
    storedBytes,
    putsPerHour: Math.round(putsPerHour),
    getsPerHour: Math.round(getsPerHour),
    ...(prices !== undefined && {
      requestsPerMonth: (putsPerHour * prices.perPut + getsPerHour * prices.perGet) * MONTH_HOURS,
      storagePerMonth: (storedBytes / BILLED_GB) * prices.perGbMonth,
    }),
  };
}

/** Undefined for the directory, and for an engine without prices. */
function tablePricesOf(
  engines: readonly ConfiguredEngine[],
  store: string,
): ReturnType<NonNullable<EngineDefinition['tablePrices']>> | undefined {
  const engine = engines.find(({ name }) => name === store);
  return engine?.definition.tablePrices?.(engine.config);
}

function hourlyRequests(
  everyMs: number,
  { bytesPerSecond, recordBytes, tables, memoryBytes = TABLES_DEFAULTS.memoryBytes }: TableLoad,
): Pick<TableForecast, 'putsPerHour' | 'getsPerHour'> {
  const bytesPerHour = bytesPerSecond * 3600;
  // an interval without a record has no commit
  const commits = Math.min((tables * HOUR_MS) / everyMs, bytesPerHour / recordBytes);
  const commitBytes = bytesPerHour / commits;
  const compactions = commits / COMMITS_PER_COMPACTION;
  const versions = commits + compactions;
  const fileBytes = tableChunkBytes(memoryBytes);
  const isMerged = commitBytes < fileBytes / TABLE_FAN_IN;
  const files = commits * Math.ceil(commitBytes / fileBytes) + (isMerged ? compactions : 0);
  const histories = versions / (TABLE_SNAPSHOTS_IN_ROW / 2 + 1);
  // a merge adds a manifest of the removed files, and a second manifest list
  const removals = isMerged ? 2 * compactions : 0;
  // each manifest list, manifest and history file is read once, and so is a data file that is merged
  return {
    putsPerHour: versions * PUTS_PER_VERSION + files + histories + removals,
    getsPerHour: 2 * versions + histories + (isMerged ? files : 0),
  };
}

/** The total of these tables in each store. */
export function tableCosts(engines: readonly ConfiguredEngine[], tables: readonly TableSummary[]): StoredCost[] {
  return [...Map.groupBy(tables, ({ store }) => store)].map(([store, inStore]) => {
    const bytes = inStore.reduce((sum, table) => sum + table.bytes, 0);
    return storedCost(store, bytes, new Map([[store, tablePricesOf(engines, store)?.perGbMonth]]));
  });
}

export function withTable(
  policy: PolicyForecast,
  table: TableForecast | undefined,
): PolicyForecast & WithTableForecast {
  if (table === undefined) return policy;
  return { ...policy, table, perMonth: policy.perMonth + (table.requestsPerMonth ?? 0) + (table.storagePerMonth ?? 0) };
}
