/** Each offset below a table's positions is a row, or is counted under one reason. */

import type { Topic } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import type { LogEnds } from './backlog.ts';
import type { ShardRanges, SkipCounts, TableHead, TableRow } from './table-row.ts';
import type { SkippedOffsets } from './tables.ts';

const REASONS: readonly Omit<SkippedOffsets, 'count'>[] = [
  { reason: 'beforeTable', description: 'Left the log before the table began' },
  { reason: 'markers', description: 'Transaction markers' },
  { reason: 'aborted', description: 'Records of aborted transactions' },
  { reason: 'compacted', description: 'Removed by log compaction before they were copied' },
  { reason: 'expired', description: 'Rows that table.retention has removed' },
  {
    reason: 'tooOld',
    description: 'Already older than table.retention when they were copied',
    warning: "Check the producers' clocks",
  },
  {
    reason: 'malformed',
    description: 'In a malformed batch, which is stored as one row',
    warning: 'See the error column of that row',
  },
  {
    reason: 'missed',
    description: 'Left the log before they were copied',
    warning: 'The table lacks any records that they held',
  },
  { reason: 'unrecorded', description: 'Skipped or expired without a recorded reason' },
];

const AFTER_RESTORE: Partial<Record<SkippedOffsets['reason'], string>> = {
  beforeTable: 'Skipped by a restore, or left the log before the table began',
  compacted: 'Transactions that a restore left out, or removed by log compaction',
  unrecorded: 'Skipped or expired before a restore',
};

export function accountOf(head: TableHead): { offsets: number; skipped: SkippedOffsets[] } {
  const offsets = total(head.next);
  const recorded = { ...head.skipped, missed: head.missed };
  const isRestored = head.restoreGaps !== undefined;
  const rest = offsets - head.totals.rows - total(recorded);
  // the restored table of a deleted topic can have rows beyond its positions
  const counts = { ...recorded, unrecorded: isRestored ? Math.max(0, rest) : rest };
  const all = REASONS.map((each) => ({
    ...each,
    description: (isRestored && AFTER_RESTORE[each.reason]) || each.description,
    count: counts[each.reason] ?? 0,
  }));
  return { offsets, skipped: all.filter(({ count }) => count !== 0) };
}

/** An upper bound of the rows that a rebuilt table would lack. `topic` and `ends` are undefined for a deleted topic. */
export function rowsNotInLog(head: TableHead, topic: Topic | undefined, ends: LogEnds | undefined): number {
  const { next, totals, missed, skipped } = head;
  if (ends === undefined || topic?.settings.cleanup !== 'delete') return totals.rows;
  let gone = total(next) - missed - (skipped?.beforeTable ?? 0);
  for (const [shard, offsets] of ends.offsets.entries())
    if (offsets !== undefined) gone -= lagFrom(0, offsets) - lagFrom(next[shard] ?? 0, offsets);
  return Math.max(0, Math.min(totals.rows, gone));
}

/** Counts the rows that `base` has and `row` lacks as expired. */
export function withExpired(base: TableRow, row: TableRow): TableRow {
  const skipped = { ...row.skipped };
  addSkipped(skipped, 'expired', base.totals.rows - row.totals.rows);
  return { ...row, skipped };
}

/** The gaps that a shard has when the table begins to copy it are not missed. Nearly all come from restores. */
export function withOldGaps<Row extends Pick<TableHead, 'next' | 'restoreGaps'>>(row: Row, { offsets }: LogEnds): Row {
  const gaps = offsets.flatMap((ends, shard) =>
    row.next[shard] === undefined ? (ends?.gaps ?? []).map(({ base, end }) => [shard, base, end] as const) : [],
  );
  const added = gaps.filter(([shard, base, end]) => skippedByRestores(row, shard, base, end) === 0);
  return added.length === 0 ? row : { ...row, restoreGaps: [...(row.restoreGaps ?? []), ...added] };
}

/** Counts the offsets between the table's positions and the ends of `ranges` as missed. */
export function withRestMissed<Row extends Pick<TableHead, 'next' | 'skipped' | 'missed' | 'restoreGaps'>>(
  row: Row,
  ranges: ShardRanges,
): Row {
  const next: Record<number, number> = { ...row.next };
  const skipped = { ...row.skipped };
  let { missed } = row;
  for (const [shard, range] of ranges.entries()) {
    if (range === null) continue;
    const [start, end] = range;
    if (next[shard] === undefined) addSkipped(skipped, 'beforeTable', start);
    const from = next[shard] ?? start;
    next[shard] = Math.max(from, end);
    const unused = skippedByRestores(row, shard, from, end);
    addSkipped(skipped, 'beforeTable', unused);
    missed += next[shard] - from - unused;
  }
  return { ...row, next, skipped, missed };
}

/** For a table that now has `rows` rows, and continues at `ends`. */
export function countsAfterRewind(
  saved: TableHead,
  ends: readonly number[],
  rows: number,
): Pick<TableHead, 'next' | 'skipped' | 'missed'> {
  const next = Object.fromEntries([...ends.entries()].filter(([shard, end]) => end > 0 || shard in saved.next));
  const passed = withRestMissed(
    saved,
    ends.map((end) => [0, end]),
  );
  const missed = Math.max(saved.missed, passed.missed - Math.max(0, rows - saved.totals.rows));
  // offsets that are copied again would be counted twice
  return { next, missed, skipped: total(next) < total(passed.next) ? {} : { ...passed.skipped } };
}

/** How many offsets in [from, to) a restore has left unused. */
export function skippedByRestores(
  { restoreGaps = [] }: Pick<TableHead, 'restoreGaps'>,
  shard: number,
  from: number,
  to: number,
): number {
  const own = restoreGaps.filter(([index]) => index === shard);
  return own.reduce((sum, [, base, end]) => sum + Math.max(0, Math.min(end, to) - Math.max(base, from)), 0);
}

export function addSkipped(counts: SkipCounts, reason: keyof SkipCounts, count: number): void {
  if (count > 0) counts[reason] = (counts[reason] ?? 0) + count;
}

function total(counts: Readonly<Record<string, number>>): number {
  return Object.values(counts).reduce((sum, count) => sum + count, 0);
}
