/** Reads offset ranges from archives whose cluster may merge, move or delete segments meanwhile, as during a drill. */
import { isDeepStrictEqual } from 'node:util';
import { joinTiers, tierLookup } from '../archive/join-tiers.ts';
import type { ArchivedSegment } from '../archive/manifest.ts';
import { readManifest } from '../archive/open-archive.ts';
import { archivedBatches } from '../archive/read-segments.ts';
import type { RestoreOptions } from '../archive/restore.ts';
import { isStorageError } from '../errors.ts';
import { segmentIdPrefix } from '../shard/chain.ts';
import type { AbortedIndex } from '../transactions/aborted.ts';
import type { Part } from './restore-plan.ts';
import { type Batch, batchesIn } from './save-shard.ts';

export type ArchiveTier = Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'>;

/** Moves the restored shard's log start, and returns the former one. */
export type Trim = (logStart: number) => number;

interface DeletedRange extends Pick<Part, 'shard' | 'base' | 'end'> {
  readonly topic: string;
}

interface Listing {
  readonly tiers: readonly ArchiveTier[];
  readonly topics: ReturnType<typeof joinTiers>;
  tierOf(segment: ArchivedSegment): ArchiveTier;
}

export class LiveArchives {
  readonly #first: Listing;
  readonly #deleted: (range: DeletedRange) => void;
  #latest: Listing;

  constructor(tiers: readonly ArchiveTier[], deleted: (range: DeletedRange) => void) {
    this.#first = listingOf(tiers);
    this.#latest = this.#first;
    this.#deleted = deleted;
  }

  /** @throws SEGMENT_LOST if the newest manifests do not explain why a segment is gone */
  async *read(part: Part, aborted: AbortedIndex, trim: Trim): AsyncGenerator<Batch[]> {
    let { source, base: at } = part;
    for (let listing = this.#first; source !== undefined && at < part.end; )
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
        const topic = listing.topics.find((one) => part.id.startsWith(segmentIdPrefix(one.topic.id)))?.topic;
        const shard = topic?.shards.find((one) => one.shard === part.shard);
        if (topic === undefined || shard === undefined) throw error;
        const start = Math.min(shard.logStart, part.end);
        if (start > at) this.#deleted({ topic: topic.name, shard: part.shard, base: trim(start), end: start });
        at = Math.max(at, start);
        const next = shard.segments.find(({ base, end }) => base <= at && end >= part.end);
        if (at < part.end && (next === undefined || (isReread && isDeepStrictEqual(next.place, source.place))))
          throw error;
        source = next;
      }
  }

  async #reread(): Promise<Listing> {
    const reread = async (tier: ArchiveTier): Promise<ArchiveTier> =>
      tier.manifest.topics.length === 0 ? tier : { ...tier, manifest: await readManifest(tier.reader) };
    this.#latest = listingOf(await Promise.all(this.#first.tiers.map(reread)));
    return this.#latest;
  }
}

function listingOf(tiers: readonly ArchiveTier[]): Listing {
  return { tiers, topics: joinTiers(tiers), tierOf: tierLookup(tiers) };
}
