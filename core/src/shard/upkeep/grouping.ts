/** Pure functions that decide which sealed segments are worth rewriting, and in which groups. */

import { MAX_ABORTED } from '../../batch/transactions/aborted.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import type { TopicSettings } from '../../topic.ts';

/** A segment is small below this fraction of the topic's segment size. */
const SMALL_FRACTION = 1 / 4;
/** The minimum number of adjacent small segments to merge, since every merge rewrites all of them. */
const MIN_MERGE = 4;
/** The same in a tier, where each merge also costs requests. */
const MIN_TIER_MERGE = 8;
const MAX_GROUP = 64;
const MAX_WINDOW_MS: number = 365 * 86_400_000;
/**
 * A group may span at most this fraction of the retention time. Retention deletes whole segments, so a segment's oldest
 * record stays as long as its newest.
 */
const MAX_SPAN = 1 / 8;

type Limits = Pick<TopicSettings, 'segment' | 'retention' | 'cleanup'>;

/**
 * The first run of adjacent small segments on `instance` that fits into one segment. Segments that fail `fit` are
 * skipped.
 */
export function mergeGroup(
  rows: readonly SegmentRow[],
  instance: string,
  limits: Limits,
  fit: (row: SegmentRow) => boolean,
): SegmentRow[] {
  for (const run of smallRuns(rows, instance, limits, fit)) {
    const group = withoutLargeFront(run);
    if (group.length >= MIN_MERGE) return group;
  }
  return [];
}

/** Like {@link mergeGroup}, for a tier. Only the newest run can still grow, so the others are merged whole. */
export function tierMergeGroup(
  rows: readonly SegmentRow[],
  instance: string,
  limits: Limits,
  fit: (row: SegmentRow) => boolean,
): SegmentRow[] {
  if (rows.length < MIN_MERGE) return [];
  const runs = smallRuns(rows, instance, limits, fit);
  const newest = withoutLargeFront(runs.pop() ?? []);
  return runs.find((run) => run.length >= MIN_MERGE) ?? (newest.length >= MIN_TIER_MERGE ? newest : []);
}

/**
 * Like {@link tierMergeGroup}, for segments that rounds have moved. It merges what a finished window of 8 rounds
 * contains, then of 64, and so on. All shards use the same windows, so the segments that share an object are read and
 * deleted together.
 */
export function windowMergeGroup(
  rows: readonly SegmentRow[],
  instance: string,
  limits: Limits,
  fit: (row: SegmentRow) => boolean,
  { within, wall }: { readonly within: number; readonly wall: number },
): SegmentRow[] {
  const small = new Set(smallRuns(rows, instance, limits, fit).flat());
  if (small.size < 2) return [];
  for (const windowMs of windowSizes(within / 2, Math.min(maxSpanOf(limits), MAX_WINDOW_MS))) {
    // a round seals a little after its start
    const windowOf = (row: SegmentRow): number => Math.floor((row.appendMaxTs - within / 5) / windowMs);
    const unfinished = Math.floor((wall - within) / windowMs);
    let from = 0;
    for (const [index, row] of rows.entries()) {
      const next = rows[index + 1];
      if (next !== undefined && windowOf(next) === windowOf(row)) continue;
      if (index > from && windowOf(row) < unfinished) {
        const runs = adjacentRuns(rows.slice(from, index + 1), (one) => small.has(one), limits);
        const group = runs.find((run) => run.length > 1);
        if (group !== undefined) return group;
      }
      from = index + 1;
    }
  }
  return [];
}

/** The windows in which {@link windowMergeGroup} merges a shard that is written at a steady rate, shortest first. */
export function mergeWindowsAt(bytesPerMs: number, roundMs: number, limits: Limits): number[] {
  const sizes = windowSizes(roundMs, Math.min(maxSpanOf(limits), MAX_WINDOW_MS)).reverse();
  return sizes.filter((_, at) => (sizes[at - 1] ?? roundMs) * bytesPerMs < limits.segment.bytes * SMALL_FRACTION);
}

/** Longest first, which saves the shorter merges that are due at the same time. Each is a multiple of the next. */
function windowSizes(roundMs: number, maxMs: number): number[] {
  const sizes: number[] = [];
  for (let ms = roundMs; 2 * ms <= maxMs;) {
    ms *= Math.min(MIN_TIER_MERGE, Math.floor(maxMs / ms));
    sizes.unshift(ms);
  }
  return sizes;
}

function smallRuns(
  rows: readonly SegmentRow[],
  instance: string,
  limits: Limits,
  fit: (row: SegmentRow) => boolean,
): SegmentRow[][] {
  const isSmall = (row: SegmentRow) =>
    row.state === 'SEALED' &&
    row.instance === instance &&
    row.bytes < limits.segment.bytes * SMALL_FRACTION &&
    fit(row);
  return adjacentRuns(rows, isSmall, limits);
}

/**
 * Drops large segments from the front of a run. A merged segment is rewritten only once the small ones after it add up
 * to its size.
 */
function withoutLargeFront(run: readonly SegmentRow[]): SegmentRow[] {
  let bytesAfter = run.reduce((sum, row) => sum + row.bytes, 0);
  const from = run.findIndex(({ bytes }) => {
    bytesAfter -= bytes;
    return bytes <= bytesAfter;
  });
  return from < 0 ? [] : run.slice(from);
}

/**
 * Groups sealed rows into runs of adjacent segments, each within the size and time span of one segment. An oversized
 * segment forms its own run.
 */
export function adjacentRuns(
  rows: readonly SegmentRow[],
  wanted: (row: SegmentRow) => boolean,
  limits: Limits,
): SegmentRow[][] {
  const { segment } = limits;
  const maxSpanMs = maxSpanOf(limits);
  const groups: SegmentRow[][] = [];
  let group: SegmentRow[] = [];
  let bytes = 0;
  let aborted = 0;
  const close = () => {
    if (group.length > 0) groups.push(group);
    group = [];
    bytes = 0;
    aborted = 0;
  };
  for (const row of rows) {
    if (!wanted(row)) {
      close();
      continue;
    }
    const spanMs = group[0] === undefined ? 0 : row.appendMaxTs - appendedFrom(group[0]);
    const aborts = (row.aborted?.length ?? 0) + (row.uncommitted?.length ?? 0);
    const isFull = bytes + row.bytes > segment.bytes || aborted + aborts > MAX_ABORTED;
    if (group.length >= MAX_GROUP || isFull || spanMs > maxSpanMs) close();
    group.push(row);
    bytes += row.bytes;
    aborted += aborts;
    if (row.reset !== undefined) close();
  }
  close();
  return groups;
}

/** The most segments that one run holds, if a segment is sealed every `intervalMs`. Their size is not considered. */
export function maxRunLength(limits: Limits, intervalMs: number): number {
  return Math.min(MAX_GROUP, Math.floor(maxSpanOf(limits) / intervalMs) + 1);
}

function maxSpanOf({ retention, cleanup }: Limits): number {
  return retention.ms < 0 || cleanup === 'compact' ? Number.POSITIVE_INFINITY : retention.ms * MAX_SPAN;
}

/** Wall time of the newest append in the segment's oldest source segment. */
export function appendedFrom({ appendMinTs, appendMaxTs }: SegmentRow): number {
  return appendMinTs ?? appendMaxTs;
}

export function bytesOf(rows: readonly SegmentRow[]): number {
  return rows.reduce((sum, row) => sum + row.bytes, 0);
}

export function isSealed(row: SegmentRow): boolean {
  return row.state === 'SEALED';
}
