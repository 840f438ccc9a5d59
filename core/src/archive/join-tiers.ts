/** Pure functions that join the manifests of several tiers into one log for each shard. */
import { highestPeak } from '../chain/peak.ts';
import type { ArchivedSegment, ArchivedShard, ArchivedTopic, ArchiveManifest } from './manifest.ts';

export interface JoinedTopic<Tier> {
  /** The topic as in its newest manifest, with the segments of all tiers. */
  readonly topic: Omit<ArchivedTopic, 'shards'> & { readonly shards: readonly JoinedShard[] };
  /** The tier that has this manifest. */
  readonly newest: Tier;
}

export interface JoinedShard extends ArchivedShard {
  /** The sources of moves that were not finished: their records are also in `segments`. */
  readonly replaced: readonly ArchivedSegment[];
  /** Only if some listed segments do not exist. */
  readonly listedEnd?: number;
}

/** Joins the topics of all tiers. Segments that `exists` rejects are left out, so that an older copy is used. */
export function joinTiers<Tier extends { readonly manifest: ArchiveManifest }>(
  tiers: readonly Tier[],
  exists: (segment: ArchivedSegment) => boolean = () => true,
): JoinedTopic<Tier>[] {
  const byName = new Map<string, { topic: ArchivedTopic; newest: Tier; shards: ArchivedShard[] }>();
  for (const tier of tiers.toSorted((a, b) => b.manifest.writtenAt - a.manifest.writtenAt))
    for (const topic of tier.manifest.topics) {
      const known = byName.get(topic.name) ?? { topic, newest: tier, shards: [] };
      byName.set(topic.name, known);
      // another id belongs to a deleted topic of the same name
      if (known.topic.id === topic.id) known.shards.push(...topic.shards);
    }
  return [...byName.values()].map(({ topic, newest, shards }) => ({
    topic: { ...topic, shards: joinShards(shards, exists) },
    newest,
  }));
}

/** Returns a function that finds the tier whose manifest lists a segment. */
export function tierLookup<Tier extends { readonly manifest: ArchiveManifest }>(
  tiers: readonly Tier[],
): (segment: ArchivedSegment) => Tier {
  const all = tiers.flatMap((tier) => withKept(tier.manifest).map(({ id, base }) => ({ id, base, tier })));
  const byId = Map.groupBy(all, ({ id }) => id);
  return ({ id, base }) => {
    // a node and its copy may have used one id for different offsets
    const found = byId.get(id) ?? [];
    const tier = (found.findLast((one) => one.base === base) ?? found.at(-1))?.tier;
    if (tier === undefined) throw new Error(`no manifest lists segment ${id}`);
    return tier;
  };
}

export function segmentsIn({ topics }: ArchiveManifest): ArchivedSegment[] {
  return topics.flatMap(({ shards }) => shards.flatMap(({ segments }) => segments));
}

/** Also those that are kept for scheduled snapshots. */
export function withKept(manifest: ArchiveManifest): ArchivedSegment[] {
  return [...(manifest.kept ?? []).map(({ segment }) => segment), ...segmentsIn(manifest)];
}

/**
 * Sorts segments by offset, and removes those that another one has replaced. A replacement covers the whole range of
 * its sources, and has a higher sequence number.
 */
export function withoutReplaced<Segment extends Pick<ArchivedSegment, 'base' | 'end' | 'seq'>>(
  segments: readonly Segment[],
): Segment[] {
  const kept: Segment[] = [];
  for (const segment of segments.toSorted((a, b) => a.base - b.base || b.end - a.end || b.seq - a.seq))
    if (segment.base >= (kept.at(-1)?.end ?? 0)) kept.push(segment);
  return kept;
}

function joinShards(parts: readonly ArchivedShard[], exists: (segment: ArchivedSegment) => boolean): JoinedShard[] {
  const shards = new Map<number, ArchivedShard>();
  for (const part of parts) {
    const known = shards.get(part.shard) ?? { ...part, segments: [] };
    const expiredTo = Math.max(known.expiredTo ?? 0, part.expiredTo ?? 0);
    shards.set(part.shard, {
      shard: part.shard,
      epoch: Math.max(known.epoch, part.epoch),
      logStart: Math.max(known.logStart, part.logStart),
      ...(expiredTo > 0 && { expiredTo }),
      reserved: Math.max(known.reserved, part.reserved),
      peak: highestPeak(known.peak, part.peak),
      nextSeq: Math.max(known.nextSeq, part.nextSeq),
      segments: [...known.segments, ...part.segments],
    });
  }
  return [...shards.values()]
    .sort((a, b) => a.shard - b.shard)
    .map((shard) => {
      const all = shard.segments.filter(exists);
      const current = new Set(withoutReplaced(all));
      const lost = all.length < shard.segments.length && {
        listedEnd: withoutReplaced(shard.segments).at(-1)?.end ?? 0,
      };
      return { ...shard, ...lost, segments: [...current], replaced: all.filter((segment) => !current.has(segment)) };
    });
}
