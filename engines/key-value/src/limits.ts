import { StorageError } from '@robustmq/core';
import { MAX_PAGE_BYTES, MAX_PAGE_ROWS } from './rows.ts';
import type { Change, StoreLimits } from './store.ts';

/** `Infinity` where the store has no limit. */
export type Limits = Required<StoreLimits>;

/** The most that the library asks of a store in one call. */
export interface StoreDemands extends Required<StoreLimits> {
  readonly maxKeyBytes: number;
  readonly maxRangeEntries: number;
  readonly maxRangeBytes: number;
}

/** Limits of one commit, so that a backlog does not turn into a batch that times out. */
export const GROUP_BYTES: number = 4 * 1024 * 1024;
export const GROUP_SEGMENTS = 512;
/** An upper bound of the key and value of a segment row, a marker, a lane's head or the medium row. */
const ROW_BYTES = 1024;
/** A lane adds its head and the medium row to a batch. */
const LANE_ROWS = 2;
/** A segment's key, and the byte that makes it a bound of a range. */
const MAX_KEY_BYTES = 130;
const MINIMUMS: Limits = { maxValueBytes: 8000, maxBatchChanges: 8, maxBatchBytes: 16_000 };

/** The limits of a store that declares none, if its engine sets no `maxBatchBytes`. */
export const DEFAULT_LIMITS = { maxValueBytes: 4_194_304, maxBatchBytes: 13_107_200 } as const;

/** @throws INVALID_ARGUMENT */
export function resolveLimits(declared: StoreLimits = {}, defaults: StoreLimits = {}): Limits {
  if (typeof declared !== 'object' || declared === null) throw invalid('limits must be an object');
  for (const name of Object.keys(declared))
    if (!(name in MINIMUMS)) throw invalid(`limits.${name} is unknown: use ${Object.keys(MINIMUMS).join(', ')}`);
  const read = (name: keyof Limits): number => {
    const value = declared[name] ?? defaults[name] ?? Number.POSITIVE_INFINITY;
    if (value === Number.POSITIVE_INFINITY || (Number.isInteger(value) && value >= MINIMUMS[name])) return value;
    throw invalid(`limits.${name} is ${String(value)}, it must be an integer of at least ${MINIMUMS[name]}`);
  };
  const maxBatchBytes = read('maxBatchBytes');
  return {
    maxValueBytes: Math.min(read('maxValueBytes'), maxBatchBytes - LANE_ROWS * ROW_BYTES - MAX_KEY_BYTES),
    maxBatchChanges: read('maxBatchChanges'),
    maxBatchBytes,
  };
}

/** @param recordBatchBytes the engine's largest record batch */
export function demandsOn(limits: Limits, recordBatchBytes: number): StoreDemands {
  const maxValueBytes = Math.min(limits.maxValueBytes, recordBatchBytes);
  const dataBytes = GROUP_BYTES + 2 * recordBatchBytes;
  // each segment has its row, a chunk and a time row; other rows are on average at least a quarter full
  const changes = 3 * GROUP_SEGMENTS + Math.ceil((4 * dataBytes) / Math.min(maxValueBytes, 128 * 1024));
  return {
    maxKeyBytes: MAX_KEY_BYTES,
    maxValueBytes,
    maxBatchChanges: Math.min(limits.maxBatchChanges, changes),
    maxBatchBytes: Math.min(limits.maxBatchBytes, dataBytes + GROUP_SEGMENTS * ROW_BYTES),
    maxRangeEntries: MAX_PAGE_ROWS,
    maxRangeBytes: Math.min(MAX_PAGE_ROWS * maxValueBytes, MAX_PAGE_BYTES + maxValueBytes),
  };
}

/** How many rows one commit can change atomically. */
export function atomicRows({ maxBatchChanges, maxBatchBytes }: Limits): number {
  return Math.min(maxBatchChanges, Math.floor(maxBatchBytes / ROW_BYTES)) - LANE_ROWS;
}

/** Splits changes into at least one batch, each with room for a lane's rows. The first batch is filled first. */
export function splitChanges(changes: readonly Change[], { maxBatchChanges, maxBatchBytes }: Limits): Change[][] {
  let batch: Change[] = [];
  let bytes = 0;
  const batches = [batch];
  for (const change of changes) {
    const size = change.key.length + (change.type === 'put' ? change.value.length : 0);
    if (batch.length + LANE_ROWS >= maxBatchChanges || bytes + size + LANE_ROWS * ROW_BYTES > maxBatchBytes) {
      batch = [];
      bytes = 0;
      batches.push(batch);
    }
    batch.push(change);
    bytes += size;
  }
  return batches;
}

export function splitValue(value: Buffer, { maxValueBytes }: Limits): Buffer[] {
  if (value.length <= maxValueBytes) return [value];
  return Array.from({ length: Math.ceil(value.length / maxValueBytes) }, (_, index) =>
    value.subarray(index * maxValueBytes, (index + 1) * maxValueBytes),
  );
}

function invalid(problem: string): StorageError {
  return new StorageError('INVALID_ARGUMENT', `the store's ${problem}`);
}
