/** Finds a loss that left no mark, as after a change of the configuration file. */

import { isHeldByQueue } from '../settings/hold.ts';
import { isInternal } from '../settings/internal.ts';
import type { Topic } from '../topic.ts';
import type { SavedSegment } from './format.ts';

/** Covers the difference between the nodes' clocks. */
const MARGIN_MS = 60_000;

/** Whether only the retention time removes records of the topic in normal operation, apart from eviction. */
export function onlyExpires(
  topic: Pick<Topic, 'name' | 'settings' | 'annotations'> & { readonly mirror?: unknown },
): boolean {
  const { retention, cleanup, messageTtlMs = -1 } = topic.settings;
  const hasOtherLimit = retention.bytes >= 0 || cleanup !== 'delete' || messageTtlMs >= 0;
  return !(hasOtherLimit || topic.mirror !== undefined || isInternal(topic.name) || isHeldByQueue(topic));
}

/** Whether `logStart` has certainly passed records of the segment that the retention keeps at the wall time `at`. */
export function isRemovedEarly(segment: SavedSegment, logStart: number, retentionMs: number, at: number): boolean {
  const { base, end, lost, archived, appendedAt } = segment;
  if (lost || logStart <= base) return false;
  if (retentionMs < 0) return true;
  // an archived range consists of many segments, and has the time of the newest
  return (!archived || logStart >= end) && appendedAt + retentionMs > at + MARGIN_MS;
}
