/** What the server calls. Every node gives the same answers, because they come from Meta. */

export interface Tables {
  /** In order of name. */
  list(): Promise<readonly TableSummary[]>;
  /** Undefined if there is no table with this id. */
  describe(tableId: string): Promise<TableDescription | undefined>;
  /** Iceberg's table metadata, for the REST catalog. Undefined if there is no table with this id. */
  load(tableId: string): Promise<LoadedTable | undefined>;
  /** Deletes a table and its files, in the background. @throws if its topic still writes to it */
  drop(tableId: string): Promise<void>;
  /** The tables that this node fails to write or that are behind. Cheap enough for every status request. */
  warnings(): readonly TableWarning[];
  close(): Promise<void>;
}

export interface TableSummary {
  readonly id: string;
  readonly topic: string;
  readonly topicId: string;
  /** `kept`: its topic was deleted, or no longer writes to it. */
  readonly state: 'active' | 'kept' | 'dropping';
  /** The value of `table.to`. */
  readonly store: string;
  readonly folder: string;
  /** The URL of the table's folder. */
  readonly location: string;
  readonly rows: number;
  readonly files: number;
  readonly bytes: number;
  /** Wall time of the last commit that added rows. */
  readonly committedAt?: number;
  /** Offsets of the topic that are not in the table yet. Absent if a shard's owner does not answer. */
  readonly lag?: number;
  /** Why the table is not advancing, and what to do. */
  readonly problem?: string;
}

export interface TableDescription extends TableSummary {
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  readonly shards: readonly { readonly shard: number; readonly next: number; readonly lag?: number }[];
  readonly snapshots: number;
  /** Rows whose `error` column is set. */
  readonly undecoded: number;
  /** Offsets that left the log before they were copied. */
  readonly missed: number;
  readonly readerConfig: Readonly<Record<string, string>>;
}

export interface LoadedTable {
  readonly metadataLocation: string;
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly readerConfig: Readonly<Record<string, string>>;
}

export interface TableWarning {
  readonly code: string;
  /** The topic's name. */
  readonly where: string;
  readonly detail: string;
}
