import type { Schemas } from '@robustmq/broker-common/internal/schemas';
import type { Clock, Logger, Meta, Metrics, Nodes, Random, StorageAdapter } from '@robustmq/core';
import { TABLES_DEFAULTS, tableChunkBytes } from '@robustmq/core/internal/settings';
import { NodeTables } from './node-tables.ts';
import { ParquetEncoder } from './parquet/encoder.ts';
import type { TableStores } from './store.ts';
import type { Tables } from './tables.ts';

export interface TablesOptions {
  readonly nodeId: number;
  /** Absent on a single node. */
  readonly nodes?: Nodes | undefined;
  readonly storage: StorageAdapter;
  readonly meta: Meta;
  readonly schemas: Schemas;
  readonly stores: TableStores;
  /** For the records and files of all tables together. */
  readonly memoryBytes: number;
  /** How long readers can still use a snapshot after a newer one has replaced it. */
  readonly graceMs: number;
  /** The most snapshots that a table lists; at least 40. */
  readonly maxSnapshots?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** Starts copying the topics that have the `table` setting. @throws META_UNAVAILABLE */
export function openTables({ schemas, memoryBytes, ...options }: TablesOptions): Promise<Tables> {
  // half is for the encoder's thread, and half for the chunks
  const encoder = new ParquetEncoder({ schemas, clock: options.clock, memoryBytes: memoryBytes / 2 });
  const { maxSnapshots = TABLES_DEFAULTS.maxSnapshots } = options;
  return NodeTables.open({ ...options, maxSnapshots, encoder, chunkBytes: tableChunkBytes(memoryBytes) });
}
