/**
 * Lets a backup of Meta continue in stores that the original has changed since. Segments that were merged, moved or
 * sealed meanwhile are found through the newest manifests. It runs before any shard is opened, and can be repeated.
 */
import { skipLostCommitsOf, skipLostIds } from '../cluster/lost-commits.ts';
import { metaOfInstance } from '../guard/scoped-meta.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { chainPrefix, headCodec, headKey, NEW_HEAD, type SegmentRow, segmentCodec } from '../shard/chain.ts';
import { TOPICS, topicCodec } from '../topics/table.ts';
import type { Random } from '../world.ts';
import { joinTiers, tierLookup } from './join-tiers.ts';
import type { ArchivedSegment, ArchivedShard, ArchivedTopic } from './manifest.ts';
import { putChain, putManifestRow, type RestoreOptions } from './restore.ts';
import { toSealedRow } from './restored-chain.ts';
import { resumedChain } from './resumed-chain.ts';

export interface ResumedStore extends Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'> {
  readonly incarnation: string;
}

interface ResumeOptions {
  readonly meta: Meta;
  readonly random: Random;
  readonly stores: readonly ResumedStore[];
}

/** @returns the names of the archived topics that the backup does not have */
export async function resumeFromBackup(options: ResumeOptions): Promise<string[]> {
  const { meta, random, stores } = options;
  const tierOf = tierLookup(stores);
  const remaining = new Map(joinTiers(stores).map(({ topic }) => [topic.id, topic]));
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const { id, shards, mirror } = topicCodec.decode(value, key);
    const topic = remaining.get(id);
    remaining.delete(id);
    if (topic !== undefined)
      for (const archived of topic.shards)
        if (archived.shard < shards) await resumeShard(options, topic, archived, tierOf);
    // a mirror fetches the same records again, at the same offsets
    if (mirror === undefined)
      for (let shard = 0; shard < shards; shard++) await skipLostCommitsOf(meta, random, id, shard);
  }
  await skipLostIds(meta, random);
  for (const store of stores) await putManifestRow({ meta, random, ...store });
  return [...remaining.values()].map(({ name }) => name);
}

async function resumeShard(
  options: ResumeOptions,
  { id: topicId, settings: { engine } }: ArchivedTopic,
  archived: ArchivedShard,
  tierOf: (segment: ArchivedSegment) => ResumedStore,
): Promise<void> {
  const { meta, stores } = options;
  const { shard, segments } = archived;
  const found = await meta.get(headKey(topicId, shard));
  const rows: SegmentRow[] = [];
  for await (const { key, value } of rowsOf(meta, chainPrefix(topicId, shard)))
    rows.push(segmentCodec.decode(value, key));
  const { head, changed } = resumedChain(found ? headCodec.decode(found.value, found.key) : NEW_HEAD, rows, {
    topicId,
    archived,
    listed: segments.map((segment) => toSealedRow(segment, { engine, tierOf })),
    hasManifest: (name) => stores.some(({ instance }) => instance === name),
  });
  const ids = new Set([...rows, ...changed].map(({ id }) => id));
  const used = segments.filter(({ id }) => ids.has(id));
  for (const [{ reader, instance }, own] of Map.groupBy(used, tierOf))
    await reader.adopt(metaOfInstance(meta, instance), own);
  await putChain(options, topicId, shard, { head, rows: changed });
}
