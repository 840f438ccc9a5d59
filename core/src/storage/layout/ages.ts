/**
 * A histogram of bytes by age. Its buckets grow with the age and are the same on every node, so that the histograms of
 * several nodes can be added.
 */

const UNIT_MS = 1000;
const BUCKETS_PER_DOUBLING = 16;
/** Covers 136 years. */
const BUCKETS = 32 * BUCKETS_PER_DOUBLING;

/** The lowest age in the bucket, in ms. */
export function ageOfBucket(bucket: number): number {
  return UNIT_MS * (2 ** (bucket / BUCKETS_PER_DOUBLING) - 1);
}

/** Spreads the bytes evenly between two ages. */
export function addToAges(histogram: number[], bytes: number, youngestMs: number, oldestMs: number): void {
  const [first, last] = [bucketOf(youngestMs), bucketOf(oldestMs)];
  while (histogram.length <= last) histogram.push(0);
  let left = bytes;
  for (let bucket = first; bucket < last; bucket++) {
    const overlapMs = ageOfBucket(bucket + 1) - Math.max(ageOfBucket(bucket), youngestMs);
    const share = (bytes * overlapMs) / (oldestMs - youngestMs);
    histogram[bucket] = (histogram[bucket] ?? 0) + share;
    left -= share;
  }
  histogram[last] = (histogram[last] ?? 0) + Math.max(0, left);
}

function bucketOf(ageMs: number): number {
  return Math.min(BUCKETS - 1, Math.floor(Math.log2(1 + Math.max(0, ageMs) / UNIT_MS) * BUCKETS_PER_DOUBLING));
}
