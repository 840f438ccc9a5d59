import type { Clock, Counter, Logger, Metrics, Random, StorageAdapter } from '@robustmq/core';
import type { FileEncoder } from './data-file.ts';
import type { HistoryCache } from './history-cache.ts';
import type { Slots } from './slots.ts';
import type { TableStores } from './store.ts';
import type { SkipCounts } from './table-row.ts';
import type { TableRows } from './table-rows.ts';

/** What all tables of a node share. */
export interface TableContext {
  readonly storage: StorageAdapter;
  readonly rows: TableRows;
  readonly stores: TableStores;
  readonly encoder: FileEncoder;
  readonly slots: Slots;
  readonly histories: HistoryCache;
  readonly counters: TableCounters;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** The most that is read for one data file, from the log or from smaller files. */
  readonly chunkBytes: number;
  /** How long readers can still use a snapshot after a newer one has replaced it. */
  readonly graceMs: number;
  /** The most snapshots that a table lists. It exceeds `TABLE_SNAPSHOTS_IN_ROW`. */
  readonly maxSnapshots: number;
}

type CounterName = 'commits' | 'rows' | 'undecoded' | 'ambiguous' | 'missed' | 'failures';

export interface TableCounters extends Readonly<Record<CounterName, Counter>> {
  readonly skipped: ReadonlyMap<keyof SkipCounts, Counter>;
}

const SKIP_REASONS = ['beforeTable', 'markers', 'aborted', 'compacted', 'expired', 'tooOld', 'malformed'] as const;

export function tableCounters(metrics: Metrics): TableCounters {
  const skipped = (reason: string): Counter =>
    metrics.counter('robust_table_skipped_offsets_total', 'Offsets that are not rows, except missed ones', { reason });
  return {
    commits: metrics.counter('robust_table_commits_total', 'Snapshots that this node has added to Iceberg tables'),
    rows: metrics.counter('robust_table_written_rows_total', 'Records that this node has copied into tables'),
    undecoded: metrics.counter('robust_table_undecoded_rows_total', 'Rows that were written with an error column'),
    ambiguous: metrics.counter('robust_table_ambiguous_rows_total', 'Rows whose bytes may fit another schema version'),
    skipped: new Map(SKIP_REASONS.map((reason) => [reason, skipped(reason)])),
    missed: metrics.counter('robust_table_missed_offsets_total', 'Offsets that left the log before a table had them'),
    failures: metrics.counter('robust_table_failures_total', 'Failed attempts to write or maintain a table'),
  };
}
