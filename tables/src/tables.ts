/** What the server calls. Every node gives the same answers, because they come from Meta. */

import type { Problem } from '@robustmq/core/internal/runtime';

export interface Tables {
  /** In order of topic name, from this node's copy of the rows. With `topic`, only the tables of that name. */
  list(topic?: string): readonly TableSummary[];
  /** Offsets of the topic that are not in the table yet. Undefined unless it is active and all owners answer. */
  lag(tableId: string): Promise<number | undefined>;
  /** Undefined if there is no table with this id. */
  describe(tableId: string): Promise<TableDescription | undefined>;
  /** Iceberg's table metadata, for the REST catalog. Undefined if there is no such table, or it has no version yet. */
  load(tableId: string): Promise<LoadedTable | undefined>;
  /** Deletes a table and its files, in the background. If its topic still has the setting, a new table begins. */
  drop(tableId: string): Promise<void>;
  /** The tables that this node fails to write or that are behind. Cheap enough for every status request. */
  warnings(): readonly Problem[];
  /** The tables that this node writes, for metrics. */
  progress(): readonly TableProgress[];
  /** Copies the last records before the node stops. Their topics then refuse appends on this node. */
  catchUp?(plan: StopPlan): Promise<void>;
  close(): Promise<void>;
}

export interface StopPlan {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly isCluster: boolean;
  /** Whether the records on an engine instance end with the process. */
  isVolatile(instance: string): boolean;
}

export interface TableSummary {
  readonly id: string;
  readonly topic: string;
  readonly topicId: string;
  /** `kept`: its topic was deleted, or no longer writes to it. */
  readonly state: 'active' | 'kept' | 'dropping';
  /** The value of `table.to`. */
  readonly store: string;
  /** Unique in the store, and usually the topic's name. Absent, like `location`, until the store has been reached. */
  readonly folder?: string;
  /** The URL of the table's folder, or its path if it is in a directory. */
  readonly location?: string;
  readonly rows: number;
  readonly files: number;
  readonly bytes: number;
  /** Offsets that left the log before they were copied. A list omits it if there are none. */
  readonly missed?: number;
  /** Wall time of the last commit that added rows. */
  readonly committedAt?: number;
  /** Why the table is not advancing, and what to do. */
  readonly problem?: string;
}

export interface TableDescription extends TableSummary {
  /** See {@link Tables.lag}. */
  readonly lag?: number;
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  readonly shards: readonly { readonly shard: number; readonly next: number; readonly lag?: number }[];
  readonly snapshots: number;
  /** An upper bound of the rows whose records the log no longer has. Dropping the table loses them. */
  readonly rowsNotInLog?: number;
  /** The file in `location` that readers must open, if a newer topic has had the folder's name. */
  readonly metadataFile?: string;
  /** The subject whose schemas give the column `data`. */
  readonly subject?: string | undefined;
  /** Rows whose `error` column is set. */
  readonly undecoded: number;
  /** Rows with `data` from the version in force, whose `value` another version may read differently. */
  readonly ambiguous?: number;
  /** Offsets that left the log before they were copied. */
  readonly missed: number;
  /** The sum of the shards' `next`, which equals `rows` plus all counts in `skipped`. */
  readonly offsets: number;
  readonly skipped: readonly SkippedOffsets[];
  readonly readerConfig: Readonly<Record<string, string>>;
}

/** Offsets that the table has passed and that are not rows. */
export interface SkippedOffsets {
  readonly reason:
    | 'beforeTable'
    | 'markers'
    | 'aborted'
    | 'compacted'
    | 'expired'
    | 'tooOld'
    | 'malformed'
    | 'missed'
    | 'unrecorded';
  readonly count: number;
  readonly description: string;
  /** Present if this is probably a mistake. */
  readonly warning?: string;
}

export interface LoadedTable {
  readonly metadataLocation: string;
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly readerConfig: Readonly<Record<string, string>>;
}

export interface TableProgress {
  readonly topic: string;
  readonly store: string;
  readonly rows: number;
  readonly files: number;
  readonly bytes: number;
  /** Offsets that the table lacked after the last attempt to commit. */
  readonly lag: number;
  /** How long the table has been incomplete beyond its `every`. */
  readonly behindMs: number;
}
