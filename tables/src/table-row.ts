/** A table's row in Meta. It is the only source of truth: the files and the positions change in one guarded commit. */

import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import type { Bounds } from './data-file.ts';
import type { TableColumns } from './schema.ts';
import type { OldGaps } from './stored/old-gaps.ts';
import type { SkippedOffsets } from './tables.ts';
import type { VersionInForce } from './values/version-in-force.ts';

/** The part of the row that every node keeps in memory. */
export interface TableHead extends OldGaps {
  readonly id: string;
  readonly topic: string;
  readonly topicId: string;
  readonly store: string;
  /** Empty, like `location`, in version 0. */
  readonly folder: string;
  readonly location: string;
  /** All snapshots have standard manifests and URIs. Absent in a table of 0.1.1 or earlier, until it is repaired. */
  readonly isStandard?: true | undefined;
  /** The N of `vN.metadata.json`. Version 0 has no files. */
  readonly version: number;
  /** By shard, the first offset that is not in the table. A shard without an entry begins at the start of its log. */
  readonly next: Readonly<Record<number, number>>;
  readonly totals: Totals;
  readonly undecoded: number;
  readonly ambiguous?: number;
  readonly missed: number;
  /** They lack the offsets that earlier releases skipped, which are shown as `unrecorded`. */
  readonly skipped?: Readonly<SkipCounts>;
  /** Gaps that the table has yet to pass, and that restores left or that predate it. Absent if it never had one. */
  readonly restoreGaps?: readonly (readonly [shard: number, base: number, end: number])[] | undefined;
  /**
   * Set by a restore, until the folder matches the row again. By shard, the rows below `keepBelow` stay even if they
   * are beyond `next`, because the log lacks them. The table of a deleted topic keeps all its rows.
   */
  readonly rewind?: { readonly keepBelow?: readonly number[] } | undefined;
  /** Stored before a topic is deleted with records that its table lacks, so that a crash does not lose their count. */
  readonly rangesAtDeletion?: ShardRanges | undefined;
  readonly committedAt?: number;
  readonly inForce?: VersionInForce | undefined;
  readonly firstDay?: number | undefined;
  /** No row with an implausible timestamp was copied after this time. If absent, `committedAt` is that bound. */
  readonly undatedUntil?: number | undefined;
  /** The first kept day of the last expiry, if that expiry spared such rows. */
  readonly expiredBefore?: number | undefined;
  /** The day on which the last compaction finished. */
  readonly compactedDay: number;
  /** The latest version in which no manifest entry needs `refreshEntries`. */
  readonly countedVersion?: number | undefined;
  readonly isCompactionDue?: boolean;
  readonly backfill?: Backfill | undefined;
  /** The days of a backfill that the running pass has yet to merge. */
  readonly mergePass?: { readonly days: Bounds; readonly isFinal: boolean } | undefined;
  /** The snapshot from which the next sweep starts. Absent if nothing has changed since the last sweep. */
  readonly horizon?: Horizon | undefined;
  readonly problem?: string | undefined;
  readonly isDropping?: true;
  /** A newer topic has had the name of this table's folder. */
  readonly isSuperseded?: true | undefined;
}

export interface TableRow extends TableHead {
  readonly columns: TableColumns;
  /** The first version that is known to have this schema. Commit a633bc55 changes the columns without updating it. */
  readonly schemaSince?: { readonly schemaId: number; readonly version: number };
  /** The file with `count` older snapshots that have not expired, and with the schemas up to `schemaId`. */
  readonly history?: { readonly path: string; readonly count: number; readonly schemaId: number } | undefined;
  /** The latest ones, oldest first. */
  readonly snapshots: readonly Snapshot[];
}

/** By shard, the offsets in its log. Null if the shard was unavailable. */
export type ShardRanges = readonly (readonly [start: number, end: number] | null)[];

export type SkipCounts = Partial<Record<Exclude<SkippedOffsets['reason'], 'missed' | 'unrecorded'>, number>>;

/** Files that commits have added to days other than the recent ones. */
export interface Backfill {
  readonly days: Bounds;
  /** Since the last merge pass began. */
  readonly files: number;
  /** When the last one was added. */
  readonly at: number;
}

export interface Totals {
  readonly rows: number;
  readonly files: number;
  readonly bytes: number;
}

export interface Snapshot extends Totals {
  readonly id: number;
  /** The version that added the snapshot, which is also its sequence number. */
  readonly version: number;
  readonly at: number;
  readonly operation: 'append' | 'replace' | 'delete';
  /** The path of the list of its live manifests, in the table's folder. */
  readonly list: string;
  readonly parentId?: number | undefined;
  readonly schemaId: number;
  /** Commit a633bc55 records none of the following. */
  readonly added?: Totals | undefined;
  readonly deleted?: Totals | undefined;
  readonly changedDays?: number;
}

export interface Horizon extends Pick<Snapshot, 'version' | 'list'> {
  /** When the grace period of the older snapshots' readers began. */
  readonly since: number;
  /** The version of the oldest unexpired snapshot. If absent, the history file's snapshots begin at the horizon. */
  readonly keptFrom?: number | undefined;
}

/** A topic has at most one table in each store. */
export function keyOf({ topicId, store }: Pick<TableHead, 'topicId' | 'store'>): string {
  return `${topicId}/${store}`;
}

export const tableCodec: RowCodec<TableRow> = rowCodec('I', 1, (json) => {
  if (typeof json.id !== 'string' || typeof json.version !== 'number' || !Array.isArray(json.snapshots))
    throw new Error('a field is missing');
  const row = json as unknown as TableRow; // only this package writes the row
  // the snapshots of a633bc55 get the parent and the schema with which they were last published
  const snapshots = row.snapshots.map((snapshot, at) => ({
    ...snapshot,
    parentId: snapshot.parentId ?? row.snapshots[at - 1]?.id,
    schemaId: snapshot.schemaId ?? row.columns.schema['schema-id'],
  }));
  return { ...row, snapshots };
});

export function headOf({ columns: _columns, snapshots: _snapshots, ...head }: TableRow): TableHead {
  return head;
}
