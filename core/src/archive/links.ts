/**
 * Each commit marker names a few other archived shards of its transaction, so that a restore notices a missing part.
 * The shards form a ring: if some markers are lost, one of the remaining ones names a shard that has lost its own.
 */

import type { StorageAdapter } from '../adapter.ts';
import { type Link, UNKNOWN_END } from '../batch/transactions/control-batch.ts';
import { Pace } from '../runtime/async/pace.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import type { Clock } from '../runtime/world.ts';
import type { Shard } from '../shard.ts';

/** One would do, but retention and compaction remove markers. */
export const NEXT_SHARDS = 16;
/** A topic's last marker also names the next topics, so that the ring survives if some are not restored. */
const NEXT_TOPICS = 100;
/** How long an unavailable shard may delay the markers of the others. */
const OFFSETS_TIMEOUT_MS = 1000;
const OFFSETS_CONCURRENCY = 256;

/** Undefined for a shard that is not archived, and empty for the only one that is. */
export type LinksOf = (topicId: string, shard: number) => readonly Link[] | undefined;

/** Call this once the commit is decided. It asks no shard unless at least two of them are archived. */
export async function linkParticipants(
  storage: StorageAdapter,
  clock: Clock,
  partitions: Readonly<Record<string, readonly number[]>>,
  producerId = -1,
): Promise<LinksOf> {
  const archived = Object.entries(partitions).flatMap(([topicId, shards]) => {
    const topic = storage.topicById(topicId);
    // a topic that this node does not know yet may be archived
    if (topic !== undefined && !storage.placement.isArchived(topic)) return [];
    return shards.map((shard) => ({ topicId, topic, shard }));
  });
  if (archived.length < 2) return linksIn(archived.map(({ topicId, shard }) => ({ topicId, shard, end: UNKNOWN_END })));
  storage.noteLinkedTopics(producerId, [...new Set(archived.map(({ topicId }) => topicId))]);
  const ring = await new Pace(clock).map(
    archived,
    async ({ topicId, topic, shard }): Promise<Link> => {
      const isKnown = topic !== undefined && shard < topic.shards;
      return { topicId, shard, end: isKnown ? await endOf(storage.shard(topic, shard), clock) : UNKNOWN_END };
    },
    OFFSETS_CONCURRENCY,
  );
  return linksIn(ring);
}

async function endOf(shard: Shard, clock: Clock): Promise<number> {
  const end = shard.offsets().then(
    ({ committed }) => committed,
    () => UNKNOWN_END,
  );
  return (await settlesWithin(clock, OFFSETS_TIMEOUT_MS, end)) ? end : UNKNOWN_END;
}

/** @param ring grouped by topic */
function linksIn(ring: readonly Link[]): LinksOf {
  const positions = new Map(ring.map(({ topicId, shard }, at) => [`${topicId}/${shard}`, at]));
  const firsts = ring.filter(({ topicId }, at) => topicId !== ring[at - 1]?.topicId);
  const topicPositions = new Map(firsts.map(({ topicId }, at) => [topicId, at]));
  return (topicId, shard) => {
    const at = positions.get(`${topicId}/${shard}`);
    if (at === undefined) return undefined;
    const isLast = topicId !== ring[at + 1]?.topicId;
    const topics = isLast ? following(firsts, topicPositions.get(topicId) ?? 0, NEXT_TOPICS) : [];
    return [...new Set([...following(ring, at, NEXT_SHARDS), ...topics])].filter((link) => link !== ring[at]);
  };
}

/** Up to `count` links after position `at`, wrapping around as far as `at` itself. */
function following(ring: readonly Link[], at: number, count: number): Link[] {
  const after = ring.slice(at + 1, at + 1 + count);
  return [...after, ...ring.slice(0, Math.min(at + 1, count - after.length))];
}
