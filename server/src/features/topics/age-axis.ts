/** The columns of a topic's timeline. Ages are on a logarithmic scale, so that an hour and a year both have room. */
import { ageOfBucket } from '@robustmq/core/internal/storage';

/** The position of an age, from 0 for now to 1, is `log(1 + age / unitMs) / log(1 + spanMs / unitMs)`. */
export interface AgeAxis {
  readonly unitMs: number;
  readonly spanMs: number;
  /** The ages in ms between which the columns lie, youngest first. */
  readonly edges: readonly number[];
}

const COLUMNS = 96;
const MIN_SPAN_MS = 60_000;
/** Room beyond the oldest record. */
const MARGIN = 1.3;

/** `firstTierMs`: the age at which records leave the topic's engine. */
export function ageAxisOf(oldestMs: number, firstTierMs: number | undefined): AgeAxis {
  const spanMs = Math.max(MIN_SPAN_MS, oldestMs * MARGIN);
  const unitMs = Math.max(spanMs / 10_000, Math.min(spanMs / 10, (firstTierMs ?? spanMs) / 6));
  const edges = Array.from({ length: COLUMNS + 1 }, (_, at) => unitMs * ((1 + spanMs / unitMs) ** (at / COLUMNS) - 1));
  return { unitMs, spanMs, edges };
}

/** Redistributes a histogram of ages to the columns. No bytes are put outside the ages that the records have. */
export function columnsOf(ages: readonly number[], { edges }: AgeAxis, youngestMs: number, oldestMs: number): number[] {
  const columns = new Array<number>(COLUMNS).fill(0);
  for (const [bucket, bytes] of ages.entries()) {
    if (bytes === 0) continue;
    const from = Math.max(ageOfBucket(bucket), youngestMs);
    const to = Math.max(Math.min(ageOfBucket(bucket + 1), oldestMs), from + 1);
    for (let at = 0; at < COLUMNS; at++) {
      const upper = at === COLUMNS - 1 ? to : Math.min(edges[at + 1] ?? 0, to);
      const overlapMs = upper - Math.max(edges[at] ?? 0, from);
      if (overlapMs > 0) columns[at] = (columns[at] ?? 0) + (bytes * overlapMs) / (to - from);
    }
  }
  return columns.map(Math.round);
}
