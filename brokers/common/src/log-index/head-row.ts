/** The row in Meta that lists a shard's runs. Snapshots leave it out (core/src/snapshot/meta-rows.ts). */
import type { RowCodec } from '@robustmq/core/internal/meta';
import { checkedCodec } from '../state/record-format.ts';
import type { StoredRun } from './run-store.ts';
import type { Shapes } from './shapes.ts';

/** Followed by the key of the indexed shard. */
export const HEAD_PREFIX = 'name-index/shard/';

export interface Run extends StoredRun {
  /** The indexed range: `from` inclusive, `to` exclusive. */
  readonly from: number;
  readonly to: number;
  readonly shapes: Shapes;
  /** The number of merges that its entries went through. */
  readonly level: number;
  /** Identifies the batch at `to`. If the log still has that batch, the records before it are the indexed ones. */
  readonly anchor: string;
}

export interface Head {
  /** Adjacent, and in offset order. */
  readonly runs: readonly Run[];
  /** Where indexing continues. */
  readonly next: number;
}

export const headCodec: RowCodec<Head> = checkedCodec(
  'h',
  ({ runs, next }) => Array.isArray(runs) && Number.isSafeInteger(next),
);
