/** Decides which records a scheduled snapshot leaves to an archive. */

import { manifestKey, manifestRowCodec } from '../../archive/manifest-row.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { isHeldByQueue } from '../../settings/hold.ts';
import { isPurgedByStreams } from '../../settings/internal.ts';
import { instancesOf } from '../../settings/tiers.ts';
import type { Topic, TopicSettings } from '../../topic.ts';
import { isCompacted, type LiveCluster } from '../live-topics.ts';

const MANIFEST_WAIT_MS = 300_000;
const POLL_MS = 1000;

/** The archives of these topics soon lose records that their consumers had not processed at the cut. */
export function isAlwaysCopied(topic: Topic): boolean {
  return isCompacted(topic) || topic.internal || isHeldByQueue(topic) || isPurgedByStreams(topic.name);
}

/** By id, with their retention: the topics of which a snapshot may leave records to a store. */
export function leftOutTopics({ storage }: LiveCluster): Map<string, TopicSettings['retention']> {
  const topics = [...storage.topics()].filter((topic) => storage.placement.isArchived(topic) && !isAlwaysCopied(topic));
  return new Map(topics.map(({ id, settings }) => [id, settings.retention]));
}

/**
 * The instances whose manifests this cluster has written. Until then, those of a restored cluster list the old
 * cluster's segments, with the transactions that the restore has dropped.
 */
export async function ownArchives(
  cluster: LiveCluster,
  instances: readonly string[],
  waits: boolean,
): Promise<string[]> {
  const { meta, storage, clock, signal } = cluster;
  const used = new Set([...storage.topics()].flatMap(({ settings }) => instancesOf(settings)));
  for (const until = clock.monotonic() + MANIFEST_WAIT_MS; ; await sleep(cluster, POLL_MS)) {
    const own: string[] = [];
    for (const instance of instances) {
      const found = await meta.get(manifestKey(instance));
      const { durable = [], era = 0 } = found ? manifestRowCodec.decode(found.value, found.key) : {};
      if (!used.has(instance) || durable.some(({ number }) => number >= era)) own.push(instance);
    }
    if (own.length === instances.length || !waits || signal.aborted || clock.monotonic() > until) return own;
  }
}
