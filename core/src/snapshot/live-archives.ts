/** Reads offset ranges from archives whose cluster may merge, move or delete segments meanwhile, as during a drill. */
import { isDeepStrictEqual } from 'node:util';
import { manifestToRestore } from '../archive/appended-segments.ts';
import { joinTiers, tierLookup, withKept } from '../archive/join-tiers.ts';
import type { ArchivedSegment } from '../archive/manifest.ts';
import { archivedBatches } from '../archive/read-segments.ts';
import type { RestoreOptions } from '../archive/restore.ts';
import type { AbortedIndex } from '../batch/transactions/aborted.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Topic } from '../topic.ts';
import { isCompacted } from './live-topics.ts';
import { type Listed, type Part, type Unrestored, withKeptSegments } from './restore-plan.ts';
import { type Batch, batchesIn } from './save-shard.ts';

export type ArchiveTier = Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'>;

/** Moves the restored shard's log start, and returns the former one. */
export type Trim = (logStart: number) => number;

interface Listing {
  readonly tiers: readonly ArchiveTier[];
  readonly topics: ReturnType<typeof joinTiers>;
  tierOf(segment: ArchivedSegment): ArchiveTier;
}

export class LiveArchives {
  readonly #first: Listing;
  readonly #report: (range: Unrestored) => void;
  #latest: Listing;

  constructor(tiers: readonly ArchiveTier[], report: (range: Unrestored) => void) {
    this.#first = listingOf(tiers);
    this.#latest = this.#first;
    this.#report = report;
  }

  /** Those of the segments that the newest manifests no longer list in the same place. */
  async superseded(segments: readonly ArchivedSegment[]): Promise<ArchivedSegment[]> {
    if (segments.length === 0) return [];
    const listed = (await this.#reread()).tiers.flatMap(({ manifest }) => withKept(manifest));
    const places = new Map(listed.map(({ id, place }) => [id, place]));
    return segments.filter(({ id, place }) => !isDeepStrictEqual(places.get(id), place));
  }

  report(topic: Topic, part: Part, range: Pick<Unrestored, 'base' | 'end' | 'cause'>): void {
    this.#report({ topic: topic.name, shard: part.shard, ...range });
  }

  /** @throws SEGMENT_LOST if the newest manifests do not explain why a segment is gone */
  async *read(topic: Topic, part: Part, aborted: AbortedIndex, trim: Trim): AsyncGenerator<Batch[]> {
    let { source, base: at } = part;
    for (let listing = this.#first; source !== undefined && at < part.end;)
      try {
        for await (const chunk of archivedBatches(listing.tierOf(source).reader, [source], at)) {
          const batches = batchesIn(chunk, aborted).filter(({ next }) => next > at && next <= part.end);
          at = batches.at(-1)?.next ?? at;
          yield batches;
        }
        // a replacement covers the whole range of its sources
        return;
      } catch (error) {
        if (!isStorageError(error, 'SEGMENT_LOST')) throw error;
        const isReread = listing === this.#latest;
        listing = isReread ? await this.#reread() : this.#latest;
        const shard = shardOf(topic.id, part.shard, listing);
        // without the shard, its topic was deleted or has left the archives
        const start = Math.min(shard?.keptFrom ?? shard?.logStart ?? part.end, part.end);
        if (start > at) this.report(topic, part, { base: trim(start), end: start, cause: shard ? 'deleted' : 'lost' });
        at = Math.max(at, start);
        const next = shard?.segments.find(({ base, end }) => base <= at && end >= part.end);
        if (at < part.end && (next === undefined || (isReread && isDeepStrictEqual(next.place, source.place))))
          throw error;
        const now = listing.topics.find((one) => one.topic.id === topic.id)?.topic;
        if (at < part.end && next?.id !== source.id && now && isCompacted(now))
          this.report(topic, part, { base: at, end: part.end, cause: 'compacted' });
        source = next;
      }
  }

  async #reread(): Promise<Listing> {
    const reread = async (tier: ArchiveTier): Promise<ArchiveTier> =>
      tier.manifest.topics.length === 0 && !tier.manifest.kept
        ? tier
        : { ...tier, manifest: await manifestToRestore(tier.reader, tier.instance) };
    this.#latest = listingOf(await Promise.all(this.#first.tiers.map(reread)));
    return this.#latest;
  }
}

function listingOf(tiers: readonly ArchiveTier[]): Listing {
  return { tiers, topics: joinTiers(tiers), tierOf: tierLookup(tiers) };
}

function shardOf(topicId: string, shard: number, { topics, tiers }: Listing): Listed | undefined {
  const listed = topics.find(({ topic }) => topic.id === topicId)?.topic.shards.find((one) => one.shard === shard);
  const kept = tiers
    .flatMap(({ manifest }) => manifest.kept ?? [])
    .filter((one) => one.topicId === topicId && one.shard === shard);
  return kept.length > 0
    ? withKeptSegments(listed ?? { shard, logStart: Infinity, segments: [], nextSeq: 0 }, kept)
    : listed;
}
