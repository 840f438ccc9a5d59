/** Decides when an open segment is sealed because of its age. */

import type { EngineInstance } from '../../engine/instance.ts';
import { getTopicHold } from '../../settings/hold.ts';
import { DEFAULT_SEGMENT_MS } from '../../settings/policy.ts';
import { maxSegmentAgeMs } from '../../settings/tiers.ts';
import type { Topic } from '../../topic.ts';
import type { StorageTuning } from '../options.ts';

const MIN_AGE_MS = 1000;
export const DEFAULT_ERASE_WITHIN_MS = 86_400_000;

export function isTooOld(ageMs: number, topic: Topic, { engine }: EngineInstance, tuning: StorageTuning): boolean {
  if (ageMs >= maxSegmentAgeMs(topic.settings)) return true;
  // sealing more often than maintenance runs would free nothing sooner
  if (ageMs < Math.max(MIN_AGE_MS, tuning.maintenanceIntervalMs)) return false;
  // an open segment keeps write-ahead objects alive, which also hold the deleted records of other segments
  if (engine.erasure !== undefined && ageMs >= erasureDelayMs(tuning)) return true;
  return isPastRetention(ageMs, topic);
}

/** How long deleted records may stay in a segment. The rest of `eraseWithinMs` is for the objects that it shares. */
export function erasureDelayMs({
  eraseWithinMs = DEFAULT_ERASE_WITHIN_MS,
}: Pick<StorageTuning, 'eraseWithinMs'>): number {
  return eraseWithinMs / 2;
}

/** Retention deletes only sealed segments, so it limits their age unless `segment.ms` was chosen. */
function isPastRetention(ageMs: number, topic: Topic): boolean {
  const { retention, segment, cleanup } = topic.settings;
  if (cleanup === 'compact' || retention.ms < 0 || ageMs < retention.ms) return false;
  if (segment.ms !== DEFAULT_SEGMENT_MS || topic.origins['segment.ms'] !== 'default') return false;
  const hold = getTopicHold(topic);
  if (hold === undefined) return true;
  // held records would pile up in many small segments
  const heldMs = hold.retention?.ms ?? -1;
  return heldMs >= 0 && ageMs >= heldMs;
}
