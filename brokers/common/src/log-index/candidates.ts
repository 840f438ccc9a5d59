import type { Shapes } from './shapes.ts';

/** The limit of one answer. The reader asks again when it has passed them. */
export const MAX_CANDIDATES = 256;
/** If a full answer spans fewer offsets than this, reading everything is cheaper than one read for each. */
const DENSE_SPAN = 4096;
/** How far a reader scans without an index before it asks again. */
const UNINDEXED_SPAN = 65_536;

export interface Query {
  readonly shapes: Shapes;
  readonly hashes: readonly number[];
  readonly from: number;
  readonly end: number;
}

/** What a reader has to read from `from` up to, but excluding, `to`. */
export interface Candidates {
  readonly from: number;
  readonly to: number;
  /** Ascending. No other record in the range matches. If absent, any record may match. */
  readonly offsets?: readonly number[];
}

export function unindexed({ from, end }: Query, to: number = end): Candidates {
  return { from, to: Math.min(to, end, from + UNINDEXED_SPAN) };
}

/** `found` has the offsets below `covered` of each hash, or at least the first {@link MAX_CANDIDATES} of them. */
export function candidatesOf(query: Query, covered: number, found: number[]): Candidates {
  const { from, end } = query;
  const cut = found.sort((a, b) => a - b)[MAX_CANDIDATES - 1] ?? Number.POSITIVE_INFINITY;
  if (cut - from < DENSE_SPAN) return unindexed(query, from + DENSE_SPAN);
  const to = Math.min(covered, end, cut + 1);
  return { from, to, offsets: found.filter((offset) => offset < to) };
}
