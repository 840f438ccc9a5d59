/**
 * Adds to manifests the segments that are only in an engine's write-ahead objects: open ones, and those that were
 * sealed after the manifest. It changes nothing in the stores. See docs/reference/features/archive-format.md.
 */

import { withOutcomesIn } from '../batch/transactions/aborted.ts';
import { NEW_HEAD, segmentIdPrefix } from '../chain/chain.ts';
import type { ArchiveReader } from '../engine.ts';
import { Pace } from '../runtime/async/pace.ts';
import { RobustError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import { type Found, type Placed, placeInShard } from './appended-shard.ts';
import { joinTiers } from './join-tiers.ts';
import type { ArchivedShard, ArchivedTopic, ArchiveManifest, MetaPosition } from './manifest.ts';
import { readManifest } from './open-archive.ts';
import type { SegmentLabel } from './segment-label.ts';

interface Tier {
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
}

const SHARDS_AT_ONCE = 16;
const NEVER: MetaPosition = { era: 0, revision: 0 };

/**
 * A restored node may be lost before its first manifest. Its segments are then added after those of the cluster
 * before it, because the revisions of the two cannot be compared.
 * @param settle repeats what the restore between two such clusters has decided
 */
export async function withAppendedSegments<One extends Tier>(
  tiers: readonly One[],
  clock: Clock,
  settle = async (before: One[]): Promise<One[]> => before,
): Promise<One[]> {
  const eras = new Map(tiers.map(({ reader, manifest }) => [reader, manifest.asOf?.era ?? 0]));
  const all = (await Promise.all(tiers.map(findIn))).flat().sort((a, b) => a.appendedAt - b.appendedAt);
  const byCluster = Map.groupBy(all, ({ label, reader }) =>
    label !== undefined && label.asOf.era > (eras.get(reader) ?? 0) ? label.cluster : undefined,
  );
  let extended = await extend(tiers, byCluster.get(undefined) ?? [], clock);
  for (const [cluster, found] of byCluster) {
    if (cluster === undefined) continue;
    const settled = await settle(extended);
    // the other stores may have a manifest of the later cluster
    const behind = new Set(found.map(({ reader }) => reader));
    extended = await extend(
      extended.map((tier, at) => (behind.has(tier.reader) && settled[at]) || tier),
      found,
      clock,
    );
  }
  return extended;
}

async function extend<One extends Tier>(tiers: readonly One[], all: readonly Found[], clock: Clock): Promise<One[]> {
  const topics = currentTopics(tiers, all);
  const byShard = Map.groupBy(all, ({ shardKey }) => shardKey);
  const shards = topics.flatMap(({ id, shardCount, shards: listed }) => {
    const known = new Map(listed.map((one) => [one.shard, one]));
    return Array.from({ length: shardCount }, (_, shard) => ({
      id,
      listed: known.get(shard) ?? { ...NEW_HEAD, shard, segments: [] },
      found: byShard.get(shardKeyOf(id, shard)) ?? [],
    }));
  });
  const place = ({ id, listed, found }: (typeof shards)[number]) => placeInShard(id, listed, found);
  const placed = (await new Pace(clock).map(shards, place, SHARDS_AT_ONCE)).flat();
  return tiers.map((tier) => {
    const own = Map.groupBy(
      placed.filter(({ found }) => found.reader === tier.reader),
      ({ found }) => found.shardKey,
    );
    const listed = new Map(tier.manifest.topics.map((topic) => [topic.id, topic]));
    const extended = topics.flatMap((topic) => extendTopic(topic, listed.get(topic.id), own) ?? []);
    return { ...tier, manifest: { ...tier.manifest, topics: extended } };
  });
}

/** Stands in for the first manifest of a store that has appends, but no manifest yet. @throws as `readManifest` */
export async function manifestToRestore(reader: ArchiveReader, instance: string): Promise<ArchiveManifest> {
  try {
    return await readManifest(reader);
  } catch (error) {
    if (!(error instanceof RobustError && error.code === 'ARCHIVE_EMPTY')) throw error;
    const first = (await reader.appendedSegments?.())?.find(({ label }) => label);
    if (first?.label === undefined) throw error;
    const { cluster }: SegmentLabel = JSON.parse(first.label);
    return { number: 0, pages: 0, writtenAt: Math.floor(first.appendedAt), cluster, instance, topics: [] };
  }
}

async function findIn({ reader, manifest }: Tier): Promise<Found[]> {
  const { era, revision } = manifest.asOf ?? NEVER;
  return ((await reader.appendedSegments?.()) ?? []).flatMap((segment) => {
    const label: SegmentLabel | undefined = segment.label && JSON.parse(segment.label);
    const at = segment.id.lastIndexOf('-');
    // an earlier restore or takeover has dealt with it
    if (label !== undefined && label.asOf.era < era) return [];
    // an undo may have lowered the log start since, and then the manifest has the newer one
    const isOlder = label?.asOf.era === era && label.asOf.revision < revision;
    const current = isOlder ? { ...label, logStart: 0 } : label;
    return {
      ...segment,
      reader,
      label: current,
      shardKey: segment.id.slice(0, at),
      seq: Number(segment.id.slice(at + 1)),
    };
  });
}

/** A label counts only if it is newer than the manifest, which otherwise knows of any change or deletion. */
function currentTopics(tiers: readonly Tier[], all: readonly Found[]): ArchivedTopic[] {
  const listed = new Map(joinTiers(tiers).map((one) => [one.topic.name, one]));
  const byName = new Map<string, ArchivedTopic>([...listed].map(([name, { topic }]) => [name, topic]));
  const positions = new Map(tiers.map(({ reader, manifest }) => [reader, manifest.asOf]));
  const labels = all.flatMap(({ label, reader }) => {
    const { era, revision } = positions.get(reader) ?? NEVER;
    const isNewEra = label !== undefined && label.asOf.era > era;
    return label !== undefined && (isNewEra || label.asOf.revision > revision) ? { ...label, isNewEra } : [];
  });
  for (const { topic, asOf, isNewEra } of labels.sort((a, b) => a.asOf.revision - b.asOf.revision)) {
    const known = byName.get(topic.name);
    // another store's manifest may have a later topic of that name
    const listedAt = listed.get(topic.name)?.newest.manifest.asOf?.revision ?? 0;
    if (known?.id !== topic.id && !isNewEra && asOf.revision <= listedAt) continue;
    const same = known?.id === topic.id ? known : { shards: [], shardCount: 0 };
    byName.set(topic.name, { ...same, ...topic, shardCount: Math.max(same.shardCount, topic.shardCount) });
  }
  return [...byName.values()];
}

/** @returns the topic with the shards of one store, or undefined if that store has no part in it */
function extendTopic(
  topic: ArchivedTopic,
  listed: ArchivedTopic | undefined,
  placed: ReadonlyMap<string, readonly Placed[]>,
): ArchivedTopic | undefined {
  const shards = new Map(listed?.shards.map((one) => [one.shard, one]));
  for (let shard = 0; shard < topic.shardCount; shard++)
    for (const one of placed.get(shardKeyOf(topic.id, shard)) ?? [])
      shards.set(shard, extendShard(shards.get(shard) ?? { ...NEW_HEAD, shard, segments: [] }, one));
  if (listed === undefined && shards.size === 0) return undefined;
  return { ...topic, shards: [...shards.values()].sort((a, b) => a.shard - b.shard) };
}

function extendShard({ unsealedFrom, ...shard }: ArchivedShard, placed: Placed): ArchivedShard {
  const { found, lostFrom } = placed;
  const next = placed.segments.find(({ gapFrom }) => gapFrom !== undefined && found.label?.isSkipped);
  const before = shard.segments.map((one) => (one.end === next?.gapFrom ? withOutcomesIn(one, next) : one));
  const segments = [...before, ...placed.segments].sort((a, b) => a.base - b.base);
  return {
    ...shard,
    segments,
    logStart: Math.max(shard.logStart, found.label?.logStart ?? 0),
    reserved: Math.max(shard.reserved, found.committed, found.ranges.at(-1)?.end ?? 0),
    nextSeq: Math.max(shard.nextSeq, found.seq + 1, ...placed.segments.map(({ seq }) => seq + 1)),
    ...(unsealedFrom !== undefined && unsealedFrom !== found.ranges[0]?.base && { unsealedFrom }),
    ...(lostFrom !== undefined && { unsealedFrom: Math.max(lostFrom, segments.at(-1)?.end ?? 0) }),
  };
}

function shardKeyOf(topicId: string, shard: number): string {
  return `${segmentIdPrefix(topicId)}${shard}`;
}
