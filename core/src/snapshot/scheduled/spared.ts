/** Thinning spares the last snapshot before a possible mistake, because only it has all the lost records. */
import { deletesMore } from '../../settings/deletes-more.ts';
import { isInternal } from '../../settings/internal.ts';
import type { SavedTopic, SnapshotManifest } from '../format.ts';

const MAX_SPARED = 200;

/** Whether a topic with records was deleted, or has got settings that delete more. */
export function hasLostTopic(before: readonly SavedTopic[], after: readonly SavedTopic[]): boolean {
  const now = new Map(after.map((topic) => [topic.id, topic]));
  return before
    .filter(({ name, shards }) => !isInternal(name) && shards.some(({ logStart, end }) => end > logStart))
    .some((topic) => !now.has(topic.id) || deletesMore(topic, now.get(topic.id) ?? topic));
}

/**
 * The times of the snapshots that the one after `previous` spares. If `previous` was still being written at the
 * mistake, the operator was told of the one before it.
 */
export function sparedTimes(previous: SnapshotManifest | undefined, isHit: boolean, keptFrom: number): number[] {
  const added = isHit && previous ? [previous.previousAt ?? previous.takenAt, previous.takenAt] : [];
  return [...new Set([...(previous?.spared ?? []), ...added])].filter((time) => time >= keptFrom).slice(-MAX_SPARED);
}
