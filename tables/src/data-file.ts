/** Parquet files, and the interface of the thread that writes them. */
import type { Topic } from '@robustmq/core';
import type { TableColumns } from './schema.ts';

/** The lowest and the highest value, inclusive. */
export type Bounds = readonly [lower: number, upper: number];

/** What a manifest records about a Parquet file. All its rows are of one day. */
export interface FileStats {
  /** Days since 1970, in UTC. */
  readonly day: number;
  readonly rows: number;
  readonly bytes: number;
  readonly shards: Bounds;
  readonly offsets: Bounds;
  /** In ms. */
  readonly timestamps: Bounds;
}

export interface EncodedFile {
  readonly stats: FileStats;
  readonly content: Uint8Array;
}

export interface EncodeRequest {
  readonly topic: Topic;
  readonly shard: number;
  /** Whole batches in offset order, without transaction markers or aborted batches. The caller does not reuse them. */
  readonly batches: readonly Uint8Array[];
  /** Records below this offset are skipped. */
  readonly from: number;
  /** Stores a change of the table's columns in Meta, and returns the stored columns. `change` may run several times. */
  changeColumns(change: (current: TableColumns) => TableColumns): Promise<TableColumns>;
  readonly columns: TableColumns;
}

export interface EncodeResult {
  /** One file for each day, at most {@link MAX_FILES_PER_OFFER}. */
  readonly files: readonly EncodedFile[];
  /** The first offset that is not in the files, if a limit was reached before the end of the batches. */
  readonly stoppedAt?: number;
  /** The number of rows whose `error` column is set. */
  readonly undecoded: number;
}

export const MAX_FILES_PER_OFFER = 32;

/** Writes Parquet off the event loop. */
export interface FileEncoder {
  encode(request: EncodeRequest): Promise<EncodeResult>;
  /** Rewrites files of one day as one file. They may have been written with earlier columns. */
  merge(files: readonly Uint8Array[], columns: TableColumns): Promise<EncodedFile>;
  close(): Promise<void>;
}
