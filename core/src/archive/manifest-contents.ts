/** Collects what the documents of one instance say about topics, shard heads and other archives. */

import { createHash } from 'node:crypto';
import { type HeadRow, NEW_HEAD } from '../chain/chain.ts';
import { MIN_PEAK } from '../chain/peak.ts';
import { headsOf } from '../chain/read-chains.ts';
import type { ArchiveShelf } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { retentionAnnotations } from '../mirror/ages.ts';
import type { Clock, Counter, Random } from '../runtime/world.ts';
import { getTopicHold } from '../settings/hold.ts';
import { retentionOriginAnnotation, retentionOriginOf } from '../settings/retention-origin.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';
import { topicKey } from '../topics/table.ts';
import { claimAnnotations, retainedAnnotations } from './archived-annotations.ts';
import type { OpenRow } from './chains.ts';
import type { ArchivedSegment, ArchivedShard, ArchivedTopic, KeptSegment } from './manifest.ts';
import { MANIFEST_ROWS, manifestRowCodec } from './manifest-row.ts';
import { OtherInstances } from './other-instances.ts';

export interface ManifestSource {
  readonly instance: string;
  readonly shelf: ArchiveShelf;
  readonly cluster: string;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  /** 4 MiB by default. */
  readonly pageBytes?: number;
  readonly written: Counter;
  readonly failures: Counter;
  topics(): Iterable<Topic>;
  /** The Meta revision that `topics` reflects. */
  topicsRevision?(): number;
  /** All instances that have manifests. */
  archives?(): readonly string[];
}

export interface ShardContents {
  readonly segments: readonly ArchivedSegment[];
  readonly open: Pick<OpenRow, 'base'> | undefined;
}

const EMPTY_DIGEST = digestOf([], []);

export class ManifestContents {
  readonly others: OtherInstances;
  /** The shards' heads as of the last full manifest. */
  readonly heads: Map<string, Pick<HeadRow, 'logStart' | 'peak'>> = new Map();
  readonly #source: ManifestSource;

  constructor(source: ManifestSource) {
    this.#source = source;
    this.others = new OtherInstances(source.meta);
  }

  /** For a full manifest: the topics that have segments on the instance or are configured to use it. */
  async allTopics(contentsOf: (shard: string) => ShardContents): Promise<ArchivedTopic[]> {
    const { meta, instance, topics } = this.#source;
    const heads = await headsOf(meta);
    const gathered: ArchivedTopic[] = [];
    this.heads.clear();
    for (const topic of topics()) {
      const shards = shardNamesOf(topic).map((name, shard) => {
        const head = heads.get(name) ?? NEW_HEAD;
        this.heads.set(name, { logStart: head.logStart, peak: head.peak });
        return archivedShard(shard, head, contentsOf(name));
      });
      const isEmpty = shards.every(({ segments, unsealedFrom }) => segments.length === 0 && unsealedFrom === undefined);
      if (!isEmpty || instancesOf(topic.settings).includes(instance))
        gathered.push(await this.#describe(topic, shards));
    }
    return gathered.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Read from Meta, so it may be ahead of the watch. */
  async newestTopicRevision(): Promise<number> {
    let newest = 0;
    for await (const { revision } of rowsOf(this.#source.meta, topicKey(''))) newest = Math.max(newest, revision);
    return newest;
  }

  /** For additions: only these shards, and their topics. */
  async topicsOf(contents: ReadonlyMap<string, ShardContents>): Promise<ArchivedTopic[]> {
    const heads = await headsOf(this.#source.meta);
    const gathered: ArchivedTopic[] = [];
    for (const topic of this.#source.topics()) {
      const shards = shardNamesOf(topic).flatMap((name, shard) => {
        const found = contents.get(name);
        return found === undefined ? [] : archivedShard(shard, heads.get(name) ?? NEW_HEAD, found);
      });
      if (shards.length > 0) gathered.push(await this.#describe(topic, shards));
    }
    return gathered;
  }

  /** The other instances that a restore needs: those that a topic's settings name, or whose manifest has topics. */
  async otherArchives(): Promise<string[]> {
    const { meta, instance, topics } = this.#source;
    const archives = new Set(this.#source.archives?.());
    const used = new Set<string>();
    for await (const { key, value } of rowsOf(meta, MANIFEST_ROWS)) {
      const name = key.slice(MANIFEST_ROWS.length);
      const { digest = EMPTY_DIGEST } = manifestRowCodec.decode(value, key).durable.at(-1) ?? {};
      if (archives.has(name) && digest !== EMPTY_DIGEST) used.add(name);
      // this node may have failed to open the instance
      archives.add(name);
    }
    for (const { settings } of topics()) for (const name of instancesOf(settings)) used.add(name);
    return [...archives].filter((name) => name !== instance && used.has(name)).sort();
  }

  async #describe(topic: Topic, shards: readonly ArchivedShard[]): Promise<ArchivedTopic> {
    const archives = this.#source.archives?.().filter((archive) => archive !== this.#source.instance) ?? [];
    const otherInstances = await this.others.of(topic, archives);
    return {
      ...describeTopic(topic, this.#source.clock.wall()),
      ...(otherInstances.length > 0 && { otherInstances }),
      shards: shards.filter(({ nextSeq }) => nextSeq > 1).map((shard) => withOwnLinks(topic, shard)),
    };
  }
}

export function describeTopic(topic: Topic, wall: number): Omit<ArchivedTopic, 'shards'> {
  const { id, name, shards: shardCount, settings, mirror, promoted } = topic;
  const annotations = {
    ...claimAnnotations(topic),
    ...retainedAnnotations(topic),
    ...retentionAnnotations(topic, wall),
    ...retentionOriginAnnotation(retentionOriginOf(topic)),
  };
  return {
    name,
    id,
    shardCount,
    settings,
    annotations,
    ...(mirror && { mirror }),
    ...(promoted && { promoted }),
  };
}

/** Copied markers name the shards and producers of another cluster, which a restore must not take for its own. */
function withOwnLinks({ mirror, promoted }: Topic, shard: ArchivedShard): ArchivedShard {
  const ownFrom = mirror === undefined ? promoted?.ends[shard.shard] : Number.POSITIVE_INFINITY;
  if (ownFrom === undefined) return shard;
  const segments = shard.segments.map(({ linked, ...one }) =>
    linked && one.base >= ownFrom ? { ...one, linked } : one,
  );
  return { ...shard, segments };
}

export function idsOf(topics: readonly ArchivedTopic[]): Set<string> {
  return new Set(topics.flatMap(({ shards }) => shards.flatMap(({ segments }) => segments.map(({ id }) => id))));
}

/** Hashes only the fields that warrant a new manifest, since shard heads change constantly. */
export function digestOf(
  topics: readonly ArchivedTopic[],
  otherArchives: readonly string[],
  kept: readonly KeptSegment[] = [],
): string {
  const hash = createHash('sha256');
  for (const one of kept) hash.update(`${one.segment.id} ${one.kept.since}`);
  if (topics.length > 0) hash.update(otherArchives.join());
  for (const { name, id, shardCount, settings, annotations = {}, otherInstances = [], shards } of topics) {
    hash.update(JSON.stringify([name, id, shardCount, settings, ...otherInstances]));
    hash.update([getTopicHold({ annotations })?.id, ...Object.keys(annotations)].join());
    for (const { shard, logStart, segments, unsealedFrom, peak = 0 } of shards) {
      if (peak > MIN_PEAK) hash.update(`${peak}`);
      hash.update(JSON.stringify([shard, logStart, ...(unsealedFrom === undefined ? [] : [unsealedFrom])]));
      for (const segment of segments) hash.update(JSON.stringify(segment));
    }
  }
  return hash.digest('hex');
}

export function shardNamesOf({ id, shards }: Topic): string[] {
  return Array.from({ length: shards }, (_, shard) => `${id}/${shard}`);
}

function archivedShard(shard: number, head: HeadRow, { segments: all, open }: ShardContents): ArchivedShard {
  const { epoch, logStart, expiredTo = 0, reserved, peak, nextSeq } = head;
  const segments = all.filter(({ end }) => end > logStart);
  return {
    shard,
    epoch,
    logStart,
    ...(expiredTo > logStart && { expiredTo }),
    reserved,
    ...(peak !== undefined && { peak }),
    nextSeq,
    segments,
    ...(open && { unsealedFrom: open.base }),
  };
}
