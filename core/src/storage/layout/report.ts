/** Where a topic's records are stored, summed over one node's shards. Its size does not depend on their segments. */

import type { Amount } from '../../archive/status.ts';
import type { ErrorJson } from '../../runtime/errors.ts';
import type { SegmentInfo } from '../../shard.ts';

export interface LayoutQuery {
  /** The wall time from which ages are counted. */
  readonly now: number;
  /** The shards to list one by one. `end` is exclusive. */
  readonly shards: { readonly start: number; readonly end: number };
  /** A page of the segments of one of the listed shards, newest first. */
  readonly segments: { readonly shard: number; readonly skip: number; readonly limit: number };
}

export interface LayoutReport {
  readonly instances: InstanceLayout[];
  readonly shards: ShardLayout[];
  /** Offsets in segments that are lost. */
  lostOffsets: number;
  /** Shards that cannot be opened. They are not counted. */
  unavailableShards: number;
  /** One of the moves that have failed and will be retried. */
  failure?: ErrorJson & { readonly to: string };
}

/** All times are wall times of appends, as for tiers and retention. The producers' timestamps play no part. */
export interface InstanceLayout {
  readonly instance: string;
  /** Without the local copies. */
  bytes: number;
  segments: number;
  /** The number of offsets. Compaction and transaction markers make it larger than the number of records. */
  offsets: number;
  /** The lowest and highest offset of any shard. `end` is exclusive. */
  start: number;
  end: number;
  oldestAt: number;
  newestAt: number;
  /** Local copies of archived segments. */
  copyBytes: number;
  /** Bytes by age, in the buckets of `ages.ts`. */
  readonly ages: number[];
  readonly copyAges: number[];
  /** What happens next to the segments: at most one entry for each kind and target. */
  readonly next: NextStep[];
}

export interface NextStep extends Amount {
  /**
   * `move` and `delete` are in the future, and `waiting-move` and `waiting-delete` are due. `held`: past retention, but
   * a pin keeps them.
   */
  readonly kind: 'move' | 'delete' | 'waiting-move' | 'waiting-delete' | 'held';
  readonly to?: string | undefined;
  /** When the first of the segments is or was due, if a time decides it. */
  readonly at?: number | undefined;
}

export interface ShardLayout {
  readonly index: number;
  readonly start?: number;
  readonly end?: number;
  readonly error?: string | undefined;
  /** Its segments, oldest first. If there are many, adjacent ones on the same instance are one block. */
  readonly blocks: readonly { readonly instance: string; readonly bytes: number }[];
  /** The length of the list of segments, which includes local copies and empty, lost and deleted segments. */
  readonly segmentCount: number;
  /** The segments that `InstanceLayout.segments` counts. */
  readonly liveCount: number;
  /** Only for the shard that the query names. */
  readonly segments?: readonly SegmentInfo[];
}

export function emptyInstanceLayout(instance: string): InstanceLayout {
  // finite, because reports are sent as JSON
  const [start, oldestAt] = [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER];
  const sums = { bytes: 0, segments: 0, offsets: 0, copyBytes: 0 };
  return { instance, ...sums, start, end: 0, oldestAt, newestAt: 0, ages: [], copyAges: [], next: [] };
}

export function addNextStep(steps: NextStep[], step: NextStep): void {
  const index = steps.findIndex(({ kind, to }) => kind === step.kind && to === step.to);
  const known = steps[index];
  if (known === undefined) {
    steps.push(step);
    return;
  }
  const at = known.at === undefined || step.at === undefined ? (known.at ?? step.at) : Math.min(known.at, step.at);
  steps[index] = { ...known, at, segments: known.segments + step.segments, bytes: known.bytes + step.bytes };
}

/** Adds another node's figures for the same instance. */
export function addInstanceLayout(sum: InstanceLayout, more: InstanceLayout): void {
  for (const field of ['bytes', 'segments', 'offsets', 'copyBytes'] as const) sum[field] += more[field];
  for (const field of ['start', 'oldestAt'] as const) sum[field] = Math.min(sum[field], more[field]);
  for (const field of ['end', 'newestAt'] as const) sum[field] = Math.max(sum[field], more[field]);
  for (const field of ['ages', 'copyAges'] as const)
    for (const [bucket, bytes] of more[field].entries()) sum[field][bucket] = (sum[field][bucket] ?? 0) + bytes;
  for (const step of more.next) addNextStep(sum.next, step);
}
