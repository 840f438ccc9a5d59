import { sleep, type Topic } from '@robustmq/core';
import { type MirrorContext, stillMirrored } from './context.ts';
import type { Reports } from './reports.ts';
import type { Source } from './source.ts';
import { listOffsets } from './source-view.ts';

/** A source counts as no longer written after this time, or after its refresh interval if that is shorter. */
const QUIET_MS = 3000;
const POLL_MS = 100;

/**
 * Waits until the topics have all records, partitions and settings of a source that is no longer written.
 * @throws the reason why they do not, at the latest after the source's timeout
 */
export async function waitUntilCaughtUp(
  context: MirrorContext,
  source: Source,
  reports: Reports,
  wanted: readonly Topic[],
): Promise<void> {
  const { clock, signal } = context;
  await source.discovery.check(
    await source.refresh(),
    wanted.map(({ name }) => name),
  );
  const topics = stillMirrored(context, wanted);
  const ends = await endsOf(source, topics);
  await sleep(context, Math.min(QUIET_MS, source.config.refreshIntervalMs));
  for (const deadline = clock.monotonic() + source.config.timeoutMs; ; await sleep(context, POLL_MS)) {
    signal.throwIfAborted();
    const missing = await findMissing(reports, ends);
    for (const [name, now] of await endsOf(source, stillMirrored(context, topics)))
      if (now.join() !== ends.get(name)?.join())
        throw new Error(`${name} is still written at the source. Stop its producers`);
    // finds out, before anything is irreversible, whether the positions can be copied
    if (missing === undefined) return source.copyPositions(topics, { requireStable: true });
    if (clock.monotonic() >= deadline) throw new Error(missing);
  }
}

/** The source's high watermarks, by topic and partition. */
async function endsOf(source: Source, topics: readonly Topic[]): Promise<Map<string, number[]>> {
  const view = await source.refresh();
  const routes = topics.flatMap((topic) => {
    const { name, mirror, shards } = topic;
    if (mirror?.stop !== undefined) throw new Error(`the mirror ${name} has stopped: ${mirror.stop.message}`);
    const hasGrown = view.originOf(topic).partitions.length > shards;
    const error = source.discovery.topics.get(name)?.error;
    if (hasGrown || error !== undefined)
      throw new Error(`${name} is not up to date: ${error ?? 'it has new partitions'}`);
    return view.routesOf(topic);
  });
  const endOf = await listOffsets(source.client, routes, 'end');
  return new Map([...Map.groupBy(routes, ({ topic }) => topic)].map(([name, own]) => [name, own.map(endOf)]));
}

async function findMissing(reports: Reports, ends: ReadonlyMap<string, number[]>): Promise<string | undefined> {
  for (const { topic, shards } of (await reports.ofCluster()).topics.filter((one) => ends.has(one.topic)))
    for (const { shard, end, sourceEnd, error } of shards) {
      const wanted = ends.get(topic)?.[shard];
      if (error !== undefined) return `${topic}/${shard} is not being copied: ${error}`;
      if (sourceEnd === undefined) return `${topic}/${shard} has not been compared with the source yet`;
      if (end !== wanted) return `${topic}/${shard} ends at offset ${end} here, but at ${wanted} at the source`;
    }
  return undefined;
}
