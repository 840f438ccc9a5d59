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
 * Frees space on an instance that reports pressure by dropping its oldest sealed segments, preferably those without
 * a hold. If it has none, the largest open segment is sealed first. A full instance loses only local copies.
 */
export async function relievePressure(instance: EngineInstance, all: Iterable<ShardLog>): Promise<void> {
  const logs = [...all].filter((log) => log.phase !== 'stopped');
  if (instance.health.status === 'full') await dropCopies(logs, instance.name);
  const nextLog = evictionOrder(logs, instance.name);
  for (let drops = 0; instance.health.status === 'pressure' && drops < MAX_DROPS; drops++) {
    const log = nextLog();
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

/**
 * Returns a function that names the log to drop from next. The held share takes a scan of all segments, so a
 * decision to spare lasts while there are other segments to drop. A held segment is dropped only after a new scan.
 */
function evictionOrder(logs: readonly ShardLog[], instance: string): () => ShardLog | undefined {
  let isSparing = false;
  const oldestUnheld = (): ShardLog | undefined => oldestSegment(logs, instance, isHeld)?.log;
  return () => {
    const unheld = isSparing ? oldestUnheld() : undefined;
    if (unheld !== undefined) return unheld;
    const oldest = oldestSegment(logs, instance);
    isSparing = oldest !== undefined && isHeld(oldest) && heldShare(logs, instance) <= MAX_HELD_SHARE;
    return isSparing ? oldestUnheld() : oldest?.log;
  };
}

interface Candidate {
  readonly log: ShardLog;
  readonly row: SegmentRow;
}

function oldestSegment(
  logs: readonly ShardLog[],
  instance: string,
  isSpared?: (candidate: Candidate) => boolean,
): Candidate | undefined {
  let found: Candidate | undefined;
  const isOnInstance = (row: SegmentRow) => row.instance === instance && (row.state === 'SEALED' || isSpareCopy(row));
  for (const log of logs) {
    const row = log.deleting.find(isOnInstance) ?? log.rows.find(isOnInstance);
    if (row === undefined || row.appendMaxTs >= (found?.row.appendMaxTs ?? Number.POSITIVE_INFINITY)) continue;
    if (!isSpared?.({ log, row })) found = { log, row };
  }
  return found;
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

function logWithLargestOpenSegment(logs: readonly ShardLog[], instance: string): ShardLog | undefined {
  let found: ShardLog | undefined;
  for (const log of logs)
    if (log.open?.row.instance === instance && log.open.stats.bytes > (found?.open?.stats.bytes ?? 0)) found = log;
  return found;
}
