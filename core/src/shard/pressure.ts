import { isStorageError } from '../errors.ts';
import type { EngineInstance } from '../storage-options.ts';
import type { SegmentRow } from './chain.ts';
import type { ShardLog } from './log.ts';
import { isSpareCopy } from './moved-segments.ts';
import { dropLocalCopy, dropOldest, heldFrom } from './retention.ts';

/** Maximum drops per round, so that a health report that never changes cannot cause an endless loop. */
const MAX_DROPS = 1000;
/** Held segments are spared up to this share of the data, so that a stalled reader leaves room for other topics. */
const MAX_HELD_SHARE = 0.5;

/**
 * Frees space on an instance that reports pressure by dropping its oldest sealed segments, preferably those without
 * a hold. If it has none, the largest open segment is sealed first. A full instance loses only local copies of archived
 * segments.
 */
export async function relievePressure(instance: EngineInstance, all: Iterable<ShardLog>): Promise<void> {
  const logs = [...all].filter((log) => log.phase !== 'stopped');
  if (instance.health.status === 'full') await dropCopies(logs, instance.name);
  for (let drops = 0; instance.health.status === 'pressure' && drops < MAX_DROPS; drops++) {
    const log = logWithOldestSegment(logs, instance.name);
    const largest = log === undefined ? logWithLargestOpenSegment(logs, instance.name) : undefined;
    if (log === undefined && largest === undefined) return;
    try {
      if (log !== undefined) await dropOldest(log, instance.name);
      else await largest?.rollNow();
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

function logWithOldestSegment(logs: readonly ShardLog[], instance: string): ShardLog | undefined {
  let found: ShardLog | undefined;
  let oldest = Number.POSITIVE_INFINITY;
  const spared = sparedSegments(logs, instance);
  for (const log of logs) {
    const isOnInstance = (row: SegmentRow) => row.instance === instance && (row.state === 'SEALED' || isSpareCopy(row));
    const row = log.deleting.find(isOnInstance) ?? log.rows.find(isOnInstance);
    if (row === undefined || spared.has(row) || row.appendMaxTs >= oldest) continue;
    found = log;
    oldest = row.appendMaxTs;
  }
  return found;
}

function sparedSegments(logs: readonly ShardLog[], instance: string): ReadonlySet<SegmentRow> {
  const held = new Set<SegmentRow>();
  let [heldBytes, bytes] = [0, 0];
  for (const log of logs) {
    if (log.open?.row.instance === instance) bytes += log.open.stats.bytes;
    const rows = log.rows.filter((row) => row.instance === instance && row.state === 'SEALED');
    if (rows.length === 0) continue;
    const from = heldFrom(log);
    for (const row of rows) {
      bytes += row.bytes;
      if (row.end <= from) continue;
      held.add(row);
      heldBytes += row.bytes;
    }
  }
  return heldBytes <= MAX_HELD_SHARE * bytes ? held : new Set();
}

function logWithLargestOpenSegment(logs: readonly ShardLog[], instance: string): ShardLog | undefined {
  let found: ShardLog | undefined;
  for (const log of logs)
    if (log.open?.row.instance === instance && log.open.stats.bytes > (found?.open?.stats.bytes ?? 0)) found = log;
  return found;
}
