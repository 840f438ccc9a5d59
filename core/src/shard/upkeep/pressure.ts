import type { SegmentRow } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { ShardLog } from '../log.ts';
import { isPinned } from '../pins.ts';
import { isSpareCopy } from './moved-segments.ts';
import { pinsOn } from './pinned.ts';
import { dropLocalCopy, dropOldest } from './retention.ts';

/** Maximum drops per round, so that a health report that never changes cannot cause an endless loop. */
const MAX_DROPS = 1000;
/** Held segments are spared up to this share of the data, so that a stalled reader leaves room for other topics. */
const MAX_HELD_SHARE = 0.5;
/**
 * Each seal and drop waits for Meta, so small segments of many shards go together, or producers would time out. A step
 * takes this share of the candidates' bytes, and at least one segment.
 */
const STEP_SHARE = 1 / 16;

/**
 * Frees space on an instance that reports pressure by dropping its oldest sealed segments, preferably those without
 * a hold. If it has none, the largest open segments are sealed first. A full instance loses only local copies.
 */
export async function relievePressure(instance: EngineInstance, all: Iterable<ShardLog>): Promise<void> {
  const logs = [...all].filter((log) => log.phase !== 'stopped');
  if (instance.health.status === 'full') await dropCopies(logs, instance.name);
  const nextDrops = evictionOrder(logs, instance.name);
  /** What the previous step has sealed, which the next one may drop at once. */
  let sealedBytes = 0;
  for (let drops = 0; instance.health.status === 'pressure' && drops < MAX_DROPS;) {
    const sealed = nextDrops(sealedBytes);
    const step = sealed.length > 0 ? sealed : stepOf(largestOpenSegments(logs, instance.name));
    if (step.length === 0) return;
    drops += step.length;
    sealedBytes = step === sealed ? 0 : bytesOf(step);
    try {
      await Promise.all(step.map(({ log }) => (step === sealed ? dropOldest(log, instance.name) : log.rollNow())));
    } catch (error) {
      if (isStorageError(error, 'CLOSED', 'NOT_OWNER')) return;
      throw error;
    }
  }
}

/** Drops one copy per shard and round, since an engine takes a moment to notice the free space. */
async function dropCopies(logs: readonly ShardLog[], instance: string): Promise<void> {
  for (const log of logs)
    try {
      if (log.deleting.length > 0) await dropLocalCopy(log, instance);
    } catch (error) {
      if (!isStorageError(error, 'CLOSED', 'NOT_OWNER')) throw error;
    }
}

/** @param isNext ends the step early if it returns false */
function stepOf<T extends Sized>(
  candidates: readonly T[],
  minBytes = 0,
  isNext?: (candidate: T, step: readonly T[]) => boolean,
): T[] {
  let left = Math.max(minBytes, STEP_SHARE * bytesOf(candidates));
  const step: T[] = [];
  for (const candidate of candidates) {
    if (step.length > 0 && (left <= 0 || isNext?.(candidate, step) === false)) break;
    step.push(candidate);
    left -= candidate.bytes;
  }
  return step;
}

function bytesOf(segments: readonly Sized[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Returns a function that names the segments to drop next. The held share takes a scan of all segments, so a
 * decision to spare lasts while there are other segments to drop. A held segment is dropped only after a new scan.
 */
function evictionOrder(logs: readonly ShardLog[], instance: string): (minBytes: number) => Candidate[] {
  let isSparing = false;
  return (minBytes) => {
    const all = oldestSegments(logs, instance);
    const unheld = (): Candidate[] => all.filter((candidate) => !isHeld(candidate));
    const spared = isSparing ? unheld() : [];
    if (spared.length > 0) return stepOf(spared, minBytes, isOlderThanSuccessors);
    const isOldestHeld = all[0] !== undefined && isHeld(all[0]);
    isSparing = isOldestHeld && heldShare(logs, instance) <= MAX_HELD_SHARE;
    if (isSparing) return stepOf(unheld(), minBytes, isOlderThanSuccessors);
    return stepOf(all, minBytes, (next, step) => (isOldestHeld || !isHeld(next)) && isOlderThanSuccessors(next, step));
  };
}

/** A step takes one segment from a shard, so it must end where that shard's next segment is the oldest. */
function isOlderThanSuccessors({ row }: Candidate, step: readonly Candidate[]): boolean {
  return step.every(({ successor }) => successor === undefined || row.appendMaxTs <= successor.appendMaxTs);
}

interface Sized {
  readonly log: ShardLog;
  readonly bytes: number;
}

interface Candidate extends Sized {
  readonly row: SegmentRow;
  readonly successor: SegmentRow | undefined;
}

/** The first segment of each shard, oldest first. */
function oldestSegments(logs: readonly ShardLog[], instance: string): Candidate[] {
  const found: Candidate[] = [];
  const isOnInstance = (row: SegmentRow) => row.instance === instance && (row.state === 'SEALED' || isSpareCopy(row));
  for (const log of logs) {
    const row = log.deleting.find(isOnInstance) ?? log.rows.find(isOnInstance);
    if (row === undefined) continue;
    const isSuccessor = (other: SegmentRow): boolean => other !== row && isOnInstance(other);
    const successor = log.deleting.find(isSuccessor) ?? log.rows.find(isSuccessor);
    found.push({ log, bytes: row.bytes, row, successor });
  }
  return found.sort((a, b) => a.row.appendMaxTs - b.row.appendMaxTs);
}

function isHeld({ log, row }: Candidate): boolean {
  return row.state === 'SEALED' && isPinned(pinsOn(log, 'evict'), row);
}

function heldShare(logs: readonly ShardLog[], instance: string): number {
  let [heldBytes, bytes] = [0, 0];
  for (const log of logs) {
    if (log.open?.row.instance === instance) bytes += log.open.stats.bytes;
    const rows = log.rows.filter((row) => row.instance === instance && row.state === 'SEALED');
    if (rows.length === 0) continue;
    const pins = pinsOn(log, 'evict');
    for (const row of rows) {
      bytes += row.bytes;
      if (isPinned(pins, row)) heldBytes += row.bytes;
    }
  }
  return heldBytes / Math.max(1, bytes);
}

function largestOpenSegments(logs: readonly ShardLog[], instance: string): Sized[] {
  return logs
    .map((log) => ({ log, bytes: log.open?.row.instance === instance ? log.open.stats.bytes : 0 }))
    .filter(({ bytes }) => bytes > 0)
    .sort((a, b) => b.bytes - a.bytes);
}
