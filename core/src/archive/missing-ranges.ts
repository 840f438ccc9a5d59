/** Finds the records that a log is known to have had, but that no store can supply. Pure. */
import { followsRestore } from '../chain/stored/unmarked-skips.ts';
import { joinTiers, tierLookup } from './join-tiers.ts';
import type { ArchivedSegment, ArchiveManifest } from './manifest.ts';

export interface MissingRange {
  readonly topic: string;
  readonly shard: number;
  readonly base: number;
  readonly end: number;
  /** The store that lists these offsets, but no longer has their object. Absent if no manifest lists them. */
  readonly lostFrom?: { readonly instance: string; readonly object: string };
  /** The store in which the offsets from `base` on were in an open segment. `end` is then only an estimate. */
  readonly unsealedIn?: string;
}

interface Tier {
  readonly instance: string;
  readonly manifest: ArchiveManifest;
  readonly reader: { objectOf(place: ArchivedSegment['place']): string };
}

/** Offsets after the last listed segment of a shard are reported only if a store has an open segment there. */
export function missingRanges(tiers: readonly Tier[], lost: ReadonlySet<string> = new Set()): MissingRange[] {
  const tierOf = tierLookup(tiers);
  const unsealed = unsealedSegments(tiers);
  const missing: MissingRange[] = [];
  for (const { topic } of joinTiers(tiers))
    for (const { shard, logStart, reserved, segments, replaced } of topic.shards) {
      const add = (range: Omit<MissingRange, 'topic' | 'shard'>): void => {
        const base = Math.max(range.base, logStart);
        if (base < range.end) missing.push({ topic: topic.name, shard, ...range, base });
      };
      // the sources of an unfinished move stand in for a lost copy
      const sources = replaced.filter(({ id }) => !lost.has(id));
      for (const [index, segment] of segments.entries()) {
        const before = segments[index - 1];
        if (before === undefined || !followsRestore(before, segment))
          add({ base: before?.end ?? 0, end: segment.gapFrom ?? segment.base });
        if (!lost.has(segment.id)) continue;
        const { instance, reader } = tierOf(segment);
        const lostFrom = { instance, object: reader.objectOf(segment.place) };
        let base = segment.base;
        for (const source of sources.toSorted((a, b) => a.base - b.base)) {
          if (source.base >= segment.end) break;
          add({ base, end: source.base, lostFrom });
          base = Math.max(base, source.end);
        }
        add({ base, end: segment.end, lostFrom });
      }
      const open = unsealed.get(`${topic.id}/${shard}`);
      // a newer manifest of another store may list the segment, which has been sealed and moved since
      if (open !== undefined && open.base >= (segments.at(-1)?.end ?? 0))
        add({ ...open, base: segments.at(-1)?.end ?? 0, end: Math.max(reserved, open.base + 1) });
    }
  return missing;
}

/** The last open segment of each shard, by `<topic id>/<shard>`. */
function unsealedSegments(tiers: readonly Tier[]): Map<string, { base: number; unsealedIn: string }> {
  const found = new Map<string, { base: number; unsealedIn: string }>();
  for (const { instance, manifest } of tiers)
    for (const { id, shards } of manifest.topics)
      for (const { shard, unsealedFrom: base = -1 } of shards)
        if (base > (found.get(`${id}/${shard}`)?.base ?? -1))
          found.set(`${id}/${shard}`, { base, unsealedIn: instance });
  return found;
}
