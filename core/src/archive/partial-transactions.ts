/** Finds the committed transactions that an archive has only in part, and hides them. See docs/archive-format.md. */
import { Pace } from '../async/pace.ts';
import { type LinkedCommit, linkedCommitOf, UNKNOWN_END } from '../transactions/control-batch.ts';
import type { Clock } from '../world.ts';
import { hideProducers, type ScanSegment } from './hide-producers.ts';
import type { ArchivedSegment, ArchivedShard, ArchivedTopic } from './manifest.ts';

const SCAN_CONCURRENCY = 16;

export interface HiddenTransactions {
  /** Only the shards that change: their new segments, and the first hidden offset. */
  readonly shards: ReadonlyMap<ArchivedShard, { readonly segments: ArchivedSegment[]; readonly from: number }>;
  /** The highest producer id in a marker with links, or -1. */
  readonly maxProducerId: number;
}

interface ShardScan {
  readonly shard: ArchivedShard;
  /** By producer: the first offset of its transaction that is open at the end of the archive. */
  readonly openFrom: ReadonlyMap<number, number>;
  /** By producer: the number of its last commit in each segment, in offset order. */
  readonly commits: Map<number, Map<ArchivedSegment, number>>;
}

export async function hidePartialTransactions(
  topics: readonly ArchivedTopic[],
  scan: ScanSegment,
  clock: Clock,
): Promise<HiddenTransactions> {
  const byTopic = new Map(topics.map(({ id, shards }) => [id, new Map(shards.map((one) => [one.shard, begin(one)]))]));
  const all = [...byTopic.values()].flatMap((shards) => [...shards.values()]);
  const forEachShard = (work: (one: ShardScan) => Promise<void>) => new Pace(clock).map(all, work, SCAN_CONCURRENCY);
  const scanCommits = (segment: ArchivedSegment, visit: (commit: LinkedCommit) => void): Promise<boolean> =>
    scan(segment, (header, bytes, at) => {
      const commit = linkedCommitOf(header, bytes, at);
      if (commit !== undefined) visit(commit);
    });

  // by shard and producer: the transactions that had records after the end of the shard's archive, or may have had
  const suspects = new Map<ShardScan | undefined, Map<number, Set<number>>>();
  let maxProducerId = -1;
  await forEachShard(async ({ shard, commits }) => {
    for (const segment of shard.segments.filter(({ linked }) => linked))
      await scanCommits(segment, (commit) => {
        const { producerId, transaction } = commit;
        maxProducerId = Math.max(maxProducerId, producerId);
        commits.set(producerId, (commits.get(producerId) ?? new Map()).set(segment, transaction));
        for (const link of commit.links) {
          const other = byTopic.get(link.topicId)?.get(link.shard);
          if (!byTopic.has(link.topicId) || reaches(other, link.end, commit)) continue;
          const ofShard = suspects.get(other) ?? new Map<number, Set<number>>();
          suspects.set(other, ofShard.set(producerId, (ofShard.get(producerId) ?? new Set<number>()).add(transaction)));
        }
      });
  });

  const firstPartial = new Map<number, number>();
  for (const [other, ofShard] of suspects)
    for (const [producerId, numbers] of ofShard) {
      // a link overstates the end if the commit was retried after that shard's marker
      const lastArchived = [...(other?.commits.get(producerId)?.values() ?? [])].at(-1) ?? 0;
      for (const number of numbers)
        if (number > lastArchived)
          firstPartial.set(producerId, Math.min(number, firstPartial.get(producerId) ?? number));
    }

  const isHidden = (producerId: number, number: number): boolean =>
    number >= (firstPartial.get(producerId) ?? Number.POSITIVE_INFINITY);
  const shards = new Map<ArchivedShard, { segments: ArchivedSegment[]; from: number }>();
  await forEachShard(async ({ shard, commits }) => {
    const affected = new Set(
      [...commits].flatMap(([id, last]) =>
        [...last].flatMap(([segment, number]) => (isHidden(id, number) ? segment : [])),
      ),
    );
    const starts = new Map<number, number>();
    for (const segment of shard.segments.filter((one) => affected.has(one)))
      await scanCommits(segment, ({ producerId, transaction, first }) => {
        if (isHidden(producerId, transaction) && !starts.has(producerId)) starts.set(producerId, first);
      });
    const change = starts.size > 0 && (await hideProducers(shard.segments, starts, scan));
    if (change) shards.set(shard, change);
  });
  return { shards, maxProducerId };
}

function begin(shard: ArchivedShard): ShardScan {
  const open = shard.segments.at(-1)?.uncommitted ?? [];
  return { shard, openFrom: new Map(open.map(({ producerId, first }) => [producerId, first])), commits: new Map() };
}

/** Whether the producer's records below `end` are all readable after the restore, or were deleted before it. */
function reaches(other: ShardScan | undefined, end: number, { producerId, timestamp }: LinkedCommit): boolean {
  const { segments = [], logStart = 0 } = other?.shard ?? {};
  const readableTo = Math.max(logStart, other?.openFrom.get(producerId) ?? segments.at(-1)?.end ?? 0);
  if (end !== UNKNOWN_END) return end <= readableTo;
  if (segments.length === 0) return logStart > 0;
  // the records precede anything that was appended after the commit
  return segments.some((segment) => segment.appendMaxTs > timestamp && segment.end <= readableTo);
}
