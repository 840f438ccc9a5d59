/** Thinning spares the last snapshot before a possible mistake, because only it has all the lost records. */

import { isDeepStrictEqual } from 'node:util';
import { isInternal } from '../../settings/internal.ts';
import { shardKey } from '../cut.ts';
import type { SavedSegment, SavedTopic, SnapshotManifest } from '../format.ts';
import type { LiveCluster } from '../live-topics.ts';
import { isAlwaysCopied } from './left-out.ts';
import type { ShardCopies } from './saved-shards.ts';

const MAX_SPARED = 100;
/** A topic that is trimmed more often than this is trimmed by an application. */
const ROUTINE_MS = 6 * 3_600_000;

/** By topic id. */
export type Contents = ReadonlyMap<string, Content>;

interface Content {
  readonly topic: SavedTopic;
  /** Each shard's segments. */
  readonly segments: readonly (readonly SavedSegment[])[];
  trimmedAt?: number | undefined;
}

export function contentsOf(topics: readonly SavedTopic[], copies: ShardCopies): Contents {
  const segmentsOf = ({ id, shards }: SavedTopic) =>
    shards.map((_, at) => copies.get(shardKey(id, at))?.segments ?? []);
  return new Map(topics.map((topic) => [topic.id, { topic, segments: segmentsOf(topic) }]));
}

/** The times of the snapshots that the new one spares. Notes in `after` when topics were trimmed. */
export function sparedTimes(
  previous: SnapshotManifest | undefined,
  [before, after]: readonly [Contents, Contents],
  takenAt: number,
  { keepMs, storage }: LiveCluster & { readonly keepMs: number },
): number[] {
  let isHit = false;
  for (const [id, old] of before) {
    const next = after.get(id);
    const isTrimmed = next !== undefined && wasTrimmed(old, next.topic, takenAt);
    if (next !== undefined) next.trimmedAt = isTrimmed ? takenAt : old.trimmedAt;
    if (isInternal(old.topic.name) || old.topic.shards.every(({ logStart, end }) => end <= logStart)) continue;
    isHit ||= next === undefined || !isDeepStrictEqual(lifetimeOf(old), lifetimeOf(next));
    const live = isTrimmed && takenAt - (old.trimmedAt ?? 0) > ROUTINE_MS ? storage.topicById(id) : undefined;
    isHit ||= live !== undefined && !isAlwaysCopied(live);
  }
  const times = [...(previous?.spared ?? []), ...(isHit && previous ? [previous.takenAt] : [])];
  return times.filter((time) => takenAt - time <= keepMs).slice(-MAX_SPARED);
}

function lifetimeOf({ topic: { settings } }: Content): unknown[] {
  return [settings.retention, settings.cleanup, settings.messageTtlMs];
}

/** Whether it has lost records that its retention does not explain. */
function wasTrimmed({ topic, segments }: Content, next: SavedTopic, now: number): boolean {
  const { ms, bytes } = topic.settings.retention;
  return topic.shards.some((shard, at) => {
    const start = Math.min(next.shards[at]?.logStart ?? 0, shard.end);
    const last = start > shard.logStart ? segments[at]?.find(({ end }) => end >= start) : undefined;
    return last !== undefined && !(ms >= 0 && last.appendedAt + ms <= now) && !(bytes >= 0 && last.end === start);
  });
}
