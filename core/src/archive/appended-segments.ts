/**
 * Adds to manifests the segments that are only in an engine's write-ahead objects: open ones, and those that were
 * sealed after the manifest. It changes nothing in the stores. See docs/archive-format.md.
 */
import { Pace } from '../async/pace.ts';
import type { AppendedSegment, ArchiveReader } from '../engine.ts';
import { isStorageError, RobustError } from '../errors.ts';
import { NEW_HEAD, segmentIdPrefix } from '../shard/chain.ts';
import { replaySegment } from '../shard/recovery.ts';
import { MAX_ABORTED } from '../transactions/aborted.ts';
import type { Clock } from '../world.ts';
import { joinTiers } from './join-tiers.ts';
import type { ArchivedSegment, ArchivedShard, ArchivedTopic, ArchiveManifest, MetaPosition } from './manifest.ts';
import { readManifest } from './open-archive.ts';
import { SEQ_GAP } from './restored-chain.ts';
import type { SegmentLabel } from './segment-label.ts';

interface Tier {
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
}

interface Found extends AppendedSegment {
  readonly tier: Tier;
  /** The start of the ids of its shard's segments. */
  readonly shardKey: string;
  readonly seq: number;
  readonly label: SegmentLabel | undefined;
}

interface Placed {
  readonly found: Found;
  readonly segment: ArchivedSegment | undefined;
  /** Records from this offset on may have been acknowledged, but cannot be read. */
  readonly lostFrom: number | undefined;
}

const SHARDS_AT_ONCE = 16;
const NEVER: MetaPosition = { era: 0, revision: 0 };

export async function withAppendedSegments<One extends Tier>(tiers: readonly One[], clock: Clock): Promise<One[]> {
  const all = (await Promise.all(tiers.map(findIn))).flat();
  const topics = currentTopics(tiers, all);
  const byShard = Map.groupBy(all, ({ shardKey }) => shardKey);
  const shards = topics.flatMap(({ id, shardCount, shards: listed }) => {
    const known = new Map(listed.map((one) => [one.shard, one]));
    return Array.from({ length: shardCount }, (_, shard) => ({
      listed: known.get(shard),
      found: byShard.get(shardKeyOf(id, shard)) ?? [],
    }));
  });
  const placed = (await new Pace(clock).map(shards, placeInShard, SHARDS_AT_ONCE)).flat();
  return tiers.map((tier) => {
    const own = Map.groupBy(
      placed.filter(({ found }) => found.tier === tier),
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
    const first = (await reader.appendedSegments?.())?.find(({ stored }) => stored)?.stored;
    if (first === undefined) throw error;
    const { cluster }: SegmentLabel = JSON.parse(first.label);
    return { number: 0, pages: 0, writtenAt: Math.floor(first.appendedAt), cluster, instance, topics: [] };
  }
}

async function findIn(tier: Tier): Promise<Found[]> {
  const { era } = tier.manifest.asOf ?? NEVER;
  return ((await tier.reader.appendedSegments?.()) ?? []).flatMap((segment) => {
    const label: SegmentLabel | undefined = segment.stored && JSON.parse(segment.stored.label);
    const at = segment.id.lastIndexOf('-');
    // an earlier restore or takeover has dealt with it
    if (label !== undefined && label.asOf.era < era) return [];
    return { ...segment, tier, label, shardKey: segment.id.slice(0, at), seq: Number(segment.id.slice(at + 1)) };
  });
}

/** A label counts only if it is newer than the manifest, which otherwise knows of any change or deletion. */
function currentTopics(tiers: readonly Tier[], all: readonly Found[]): ArchivedTopic[] {
  const listed = new Map(joinTiers(tiers).map((one) => [one.topic.name, one]));
  const byName = new Map<string, ArchivedTopic>([...listed].map(([name, { topic }]) => [name, topic]));
  const labels = all.flatMap(({ label, tier }) =>
    label !== undefined && compare(label.asOf, tier.manifest.asOf ?? NEVER) > 0 ? label : [],
  );
  for (const { topic, asOf } of labels.sort((a, b) => a.asOf.revision - b.asOf.revision)) {
    const known = byName.get(topic.name);
    // another store's manifest may have a later topic of that name
    if (known?.id !== topic.id && asOf.revision <= (listed.get(topic.name)?.newest.manifest.asOf?.revision ?? 0))
      continue;
    const same = known?.id === topic.id ? known : { shards: [], shardCount: 0 };
    byName.set(topic.name, { ...same, ...topic, shardCount: Math.max(same.shardCount, topic.shardCount) });
  }
  return [...byName.values()];
}

/** A fenced writer may have uploaded beyond the base of the next segment, whose records are the acknowledged ones. */
async function placeInShard(shard: { listed: ArchivedShard | undefined; found: readonly Found[] }): Promise<Placed[]> {
  const { segments = [], logStart: listedStart = 0, nextSeq = 0 } = shard.listed ?? {};
  const logStart = shard.found.reduce((most, { label }) => Math.max(most, label?.logStart ?? 0), listedStart);
  const listedEnd = Math.max(logStart, segments.at(-1)?.end ?? 0);
  const placed: Placed[] = [];
  let limit = Number.POSITIVE_INFINITY;
  for (const found of shard.found.toSorted((a, b) => b.seq - a.seq)) {
    const { stored, label, committed } = found;
    if (stored === undefined || label === undefined) {
      // without a label, only the skipped sequence numbers show that it is from an earlier era
      if (found.seq < nextSeq - SEQ_GAP / 2) continue;
      // a gap before a later segment is reported anyway
      if (placed.length === 0 && committed > listedEnd) placed.push({ found, segment: undefined, lostFrom: listedEnd });
      continue;
    }
    const next = segments.find(({ end }) => end > stored.base);
    const end = Math.min(stored.end, limit, next?.gapFrom ?? next?.base ?? limit);
    limit = Math.min(limit, label.follows);
    if (end <= stored.base) continue;
    const segment = end > logStart ? await readSegment(found, stored, end) : undefined;
    const readTo = Math.max(segment?.end ?? stored.base, logStart);
    placed.unshift({ found, segment, lostFrom: readTo < Math.max(end, committed) ? readTo : undefined });
  }
  return placed;
}

/** Computes a manifest's entry from the batches, up to any damage. */
async function readSegment(
  found: Found,
  stored: NonNullable<Found['stored']>,
  end: number,
): Promise<ArchivedSegment | undefined> {
  const { id, seq, tier, label } = found;
  const { base, epoch, appendedAt } = stored;
  if (end <= base) return undefined;
  const place = stored.placeUpTo(end);
  const reader = await tier.reader.openReader(place);
  let readTo = base;
  try {
    const read: typeof reader.read = (from, options) => {
      readTo = from;
      return reader.read(from, options);
    };
    const range = { from: base, end };
    const { stats, state } = await replaySegment({ state: () => reader.state(), read }, id, range, appendedAt);
    const { linked, ...fields } = stats.fields();
    const uncommitted = state.transactions.list().slice(0, MAX_ABORTED);
    return {
      id,
      seq,
      base,
      end,
      epoch,
      place,
      ...fields,
      ...(uncommitted.length > 0 && { uncommitted }),
      // a mirror's markers name the shards of another cluster
      ...(linked && !label?.isMirror && { linked }),
      ...(label !== undefined && label.follows < base && { gapFrom: label.follows }),
    };
  } catch (error) {
    if (!isStorageError(error, 'CORRUPT', 'SEGMENT_LOST')) throw error;
    return await readSegment(found, stored, readTo);
  } finally {
    await reader.close();
  }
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

function extendShard({ unsealedFrom, ...shard }: ArchivedShard, { found, segment, lostFrom }: Placed): ArchivedShard {
  const segments = [...shard.segments, ...(segment ? [segment] : [])].sort((a, b) => a.base - b.base);
  return {
    ...shard,
    segments,
    epoch: Math.max(shard.epoch, found.stored?.epoch ?? 0),
    logStart: Math.max(shard.logStart, found.label?.logStart ?? 0),
    reserved: Math.max(shard.reserved, found.committed, found.stored?.end ?? 0),
    nextSeq: Math.max(shard.nextSeq, found.seq + 1),
    ...(unsealedFrom !== undefined && unsealedFrom !== found.stored?.base && { unsealedFrom }),
    ...(lostFrom !== undefined && { unsealedFrom: Math.max(lostFrom, segments.at(-1)?.end ?? 0) }),
  };
}

function shardKeyOf(topicId: string, shard: number): string {
  return `${segmentIdPrefix(topicId)}${shard}`;
}

function compare(a: MetaPosition, b: MetaPosition): number {
  return a.era - b.era || a.revision - b.revision;
}
