/** The archives of a snapshot's cluster, as they are at the time of the restore. */
import { withAppendedSegments } from '../archive/appended-segments.ts';
import {
  type JoinedShard,
  type JoinedTopic,
  joinTiers,
  segmentsIn,
  tierLookup,
  withKept,
} from '../archive/join-tiers.ts';
import { withReplacedQueue, withStartAtCut } from '../archive/later-consumers.ts';
import type { ArchivedSegment, KeptSegment } from '../archive/manifest.ts';
import { type MissingRange, missingRanges } from '../archive/missing-ranges.ts';
import { archivedBatches, checkSegment } from '../archive/read-segments.ts';
import { findLostSegments, takeOverStore } from '../archive/restore.ts';
import { toSealedRow } from '../archive/restored-chain.ts';
import type { OrphanObject } from '../archive/verify.ts';
import { forEachBatch } from '../batch/check.ts';
import { NEW_HEAD, type SegmentRow } from '../chain/chain.ts';
import type { SegmentReader } from '../engine.ts';
import { metaOfInstance } from '../guard/scoped-meta.ts';
import type { Meta } from '../meta/port.ts';
import type { MetaWriter } from '../meta/put-all.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import { isInternal } from '../settings/internal.ts';
import { mergeOverrides } from '../settings/settings.ts';
import { restoreAnnotations } from '../topics/restored-start.ts';
import { isUnreadable } from './catalog.ts';
import type { SnapshotFolder } from './folder.ts';
import type { SavedShard, SavedTopic } from './format.ts';
import { type ArchiveTier, LiveArchives } from './live-archives.ts';
import { isCompacted } from './live-topics.ts';
import {
  isKeptFor,
  type Part,
  planShard,
  type ShardPlan,
  type Unrestored,
  withKeptSegments,
  withoutDamage,
} from './restore-plan.ts';
import { keptByEither } from './takeover/resume-topic.ts';

/** For a restore that never reuses an offset or an id, and uses the archives. */
export interface Continuation {
  readonly tiers: readonly ArchiveTier[];
  /** Otherwise it is a drill, which only reads them. */
  readonly takesOver: boolean;
  /** With `takesOver`: keeps their records from after the cut. */
  readonly isLatest: boolean;
  /** Reads all that must be copied beforehand, to report damage instead of failing at it. */
  readonly findsDamage?: boolean;
  /** By internal topic: whether to delete a key. */
  readonly drops?: ReadonlyMap<string, (key: string) => boolean>;
  /** Called for each segment object that no manifest lists, and that is therefore not restored. */
  readonly stray?: (object: OrphanObject) => void;
  /** Called before anything is changed, and may throw to stop the restore. Called again if the list grows. */
  report(unrestored: readonly Unrestored[]): void;
}

/** Where a restore finds the records that a snapshot has left to a store. */
export interface PartSources {
  readonly live: Pick<LiveArchives, 'read' | 'report'>;
  /** For a segment that stays in its place. */
  rowOf(segment: ArchivedSegment, engine: string): SegmentRow;
  open(segment: ArchivedSegment): Promise<SegmentReader>;
}

export interface PlannedShard extends ShardPlan {
  readonly listed: JoinedShard;
}

/** A manifest is dated before its contents are collected. */
const MAX_LISTING_MS = 60_000;
const KEEP_SOURCES_MS = 600_000;
const UNUSED_SHARD: SavedShard = { logStart: 0, end: 0, epoch: 0, peak: 0 };

export class RestoreArchives implements PartSources {
  readonly tiers: readonly ArchiveTier[];
  readonly tierOf: (segment: ArchivedSegment) => ArchiveTier;
  /** Of all listed segments. */
  readonly ids: ReadonlySet<string>;
  readonly live: LiveArchives;
  readonly #mode: Continuation;
  /** The ids of archived segments and of topics with a damaged list, and the hashes of the snapshot's chunks. */
  readonly #lost = new Set<string>();
  readonly #unrestored: Unrestored[] = [];
  readonly #incarnations = new Map<string, string>();
  /** By id. */
  #topics = new Map<string, JoinedTopic<ArchiveTier>['topic']>();
  /** By `<topic id>/<shard>`. */
  #kept = new Map<string, KeptSegment[]>();

  private constructor(tiers: readonly ArchiveTier[], mode: Continuation) {
    this.tiers = tiers;
    this.tierOf = tierLookup(tiers);
    this.ids = new Set(tiers.flatMap(({ manifest }) => withKept(manifest).map(({ id }) => id)));
    this.live = new LiveArchives(tiers, (range) => {
      const { topic, shard, base, cause } = range;
      const before = this.#unrestored.findLastIndex(
        (one) => one.topic === topic && one.shard === shard && one.cause === cause && one.end === base,
      );
      const [joined = range] = before < 0 ? [] : this.#unrestored.splice(before, 1);
      this.#unrestored.push({ ...range, base: joined.base });
      mode.report(this.#unrestored);
    });
    this.#mode = { ...mode, isLatest: mode.isLatest && mode.takesOver };
  }

  static async read(clock: Clock, mode: Continuation): Promise<RestoreArchives> {
    const archives = new RestoreArchives(await withAppendedSegments(mode.tiers, clock), mode);
    for (const tier of archives.tiers)
      for (const id of await findLostSegments(tier, mode.stray)) archives.#lost.add(id);
    await archives.#join();
    return archives;
  }

  /** The instances whose stores the new cluster takes over. */
  get adopted(): string[] {
    return this.#mode.takesOver ? this.tiers.map(({ instance }) => instance) : [];
  }

  /** Adds the topics and shards that were created after the cut, and repeats promotions and longer retention. */
  withLaterTopics(saved: readonly SavedTopic[], takenAt: number): SavedTopic[] {
    const byName = new Map(saved.map((topic) => [topic.name, topic]));
    // a topic that an earlier manifest has, and the snapshot lacks, was deleted in between
    const listedAt = new Map<string, number>();
    for (const { manifest } of this.#mode.tiers)
      for (const { id } of manifest.topics)
        listedAt.set(id, Math.min(listedAt.get(id) ?? takenAt, (manifest.additions ?? manifest).writtenAt));
    for (const topic of this.#mode.isLatest ? this.#topics.values() : []) {
      const known = byName.get(topic.name);
      const isLater = (listedAt.get(topic.id) ?? takenAt) >= takenAt - (known ? 0 : MAX_LISTING_MS);
      if (isInternal(topic.name) || (known?.id !== topic.id && (!isLater || topic.mirror !== undefined))) continue;
      const own = known?.id === topic.id ? known : emptyTopic(topic, withReplacedQueue(topic, known?.overrides));
      for (const [shard, { logStart: base, end }] of (own === known ? [] : (known?.shards ?? [])).entries())
        if (base < end) this.#unrestored.push({ topic: topic.name, shard, base, end, cause: 'deleted' });
      const length = Math.max(own.shards.length, topic.shardCount);
      const shards = Array.from({ length }, (_, index) => own.shards[index] ?? UNUSED_SHARD);
      byName.set(topic.name, {
        ...own,
        shards,
        ...(own === known && { overrides: withStartAtCut(own.overrides, shards, topic) }),
        ...(isLater && { settings: { ...own.settings, ...keptByEither(own.settings, topic.settings) } }),
        ...(topic.promoted && { mirror: undefined, promoted: topic.promoted }),
      });
    }
    return [...byName.values()];
  }

  async plan(folder: SnapshotFolder, topic: SavedTopic, takenAt: number): Promise<PlannedShard[]> {
    const segments = this.#lost.has(topic.id) ? undefined : await folder.segments(topic);
    const archived = this.#topics.get(topic.id);
    const byIndex = new Map(archived?.shards.map((one) => [one.shard, one]));
    return topic.shards.map((cut, shard) => {
      const current = byIndex.get(shard) ?? { ...NEW_HEAD, shard, segments: [], replaced: [] };
      const kept = this.#kept.get(`${topic.id}/${shard}`)?.filter((one) => isKeptFor(cut, takenAt, one.kept));
      const listed = withKeptSegments(current, kept ?? []);
      const saved = segments
        ? (segments.get(shard) ?? []).flatMap((segment) => withoutDamage(segment, this.#lost))
        : [wholeShardDamaged(topic, shard, cut)];
      const plan = planShard(cut, saved, listed, {
        adopts: this.#mode.takesOver,
        extends: this.#extends(topic),
        copiedTo: topic.promoted?.ends[shard] ?? 0,
        instanceOf: (segment) => this.tierOf(segment).instance,
      });
      return { ...plan, listed };
    });
  }

  /** Reports what the restore would lack. */
  async check(folder: SnapshotFolder, topics: readonly SavedTopic[], takenAt: number): Promise<void> {
    for (const topic of this.#mode.findsDamage ? topics : []) {
      const shards = await this.plan(folder, topic, takenAt).catch((error: unknown) => {
        if (!isLost(error)) throw error;
        this.#lost.add(topic.id);
        return this.plan(folder, topic, takenAt);
      });
      for (const part of shards.flatMap(({ parts }) => parts)) await this.#findDamage(folder, part);
    }
    await this.#join();
    const missing = Map.groupBy(missingRanges(this.tiers, this.#lost), ({ topic, shard }) => `${topic}/${shard}`);
    const found = this.#unrestored;
    const laterMs = Math.max(...this.tiers.map(({ manifest }) => (manifest.additions ?? manifest).writtenAt)) - takenAt;
    for (const topic of topics)
      for (const [shard, { bounds, parts, absent }] of (await this.plan(folder, topic, takenAt)).entries()) {
        const at = { topic: topic.name, shard };
        for (const { isDeleted, ...range } of absent)
          found.push({ ...at, ...range, cause: isDeleted ? 'deleted' : 'lost' });
        for (const { base, end, isDamaged } of parts) if (isDamaged) found.push({ ...at, base, end, cause: 'damaged' });
        const kept = new Set(this.#kept.get(`${topic.id}/${shard}`)?.map(({ segment }) => segment.id));
        const fromArchive = parts.filter(({ source, end }) => source && end <= bounds.end && !kept.has(source.id));
        for (const part of isCompacted(this.#topics.get(topic.id) ?? topic) ? fromArchive : [])
          if (await this.#mayLackRecords(part).catch(() => true)) {
            found.push({ ...at, base: part.base, end: fromArchive.at(-1)?.end ?? 0, cause: 'compacted' });
            break;
          }
        const compacted = parts.findLast(({ isAfterCut, source }) => isAfterCut && source?.compacted);
        // the snapshot may have a key whose tombstone has expired since
        if (compacted && bounds.end > 0 && laterMs >= topic.settings.deleteRetentionMs)
          found.push({ ...at, base: bounds.end, end: compacted.end, cause: 'replaced' });
        if (bounds.staleSince !== undefined) found.push({ ...at, base: bounds.end, cause: 'unread' });
        const later: MissingRange[] = (this.#extends(topic) && missing.get(`${topic.name}/${shard}`)) || [];
        for (const { base, end } of later)
          if (end > bounds.end) found.push({ ...at, base: Math.max(base, bounds.end), end, cause: 'lost' });
      }
    this.#mode.report(found);
  }

  /** Must precede the opening of the engines. */
  async takeOver(target: MetaWriter): Promise<void> {
    for (const tier of this.#mode.takesOver ? this.tiers : [])
      this.#incarnations.set(tier.instance, await takeOverStore({ ...target, ...tier }));
  }

  /**
   * Makes the engines own a shard's segments. Those with records that the restore leaves out stay unlisted.
   * @returns the rows of those that were copied, which are deleted once a manifest lists the copies
   */
  async adopt(
    { meta, clock }: { readonly meta: Meta; readonly clock: Clock },
    topic: SavedTopic,
    { bounds, parts, listed }: PlannedShard,
  ): Promise<SegmentRow[]> {
    if (!this.#mode.takesOver) return [];
    const owned = [...listed.segments, ...listed.replaced].filter(
      ({ end }) => this.#mode.isLatest || end <= bounds.end,
    );
    for (const [{ reader, instance }, own] of Map.groupBy(owned, this.tierOf))
      await reader.adopt(metaOfInstance(meta, instance), own);
    const inPlace = new Set(parts.map(({ source, isAdopted }) => isAdopted && source));
    return owned
      .filter((segment) => !inPlace.has(segment))
      .map((segment) => this.rowOf(segment, topic.settings.engine))
      .map((row) => ({ ...row, state: 'DELETING', deleteAfter: Math.floor(clock.wall()) + KEEP_SOURCES_MS }));
  }

  rowOf(segment: ArchivedSegment, engine: string): SegmentRow {
    const { instance } = this.tierOf(segment);
    const incarnation = this.#incarnations.get(instance) ?? '';
    return toSealedRow(segment, { engine, tierOf: () => ({ instance, incarnation }) });
  }

  open(segment: ArchivedSegment): Promise<SegmentReader> {
    return this.tierOf(segment).reader.openReader(segment.place);
  }

  async #findDamage(folder: SnapshotFolder, { source, isAdopted, chunks }: Part): Promise<void> {
    if (source && !isAdopted && (await checkSegment(this.tierOf(source).reader, source))) this.#lost.add(source.id);
    for (const chunk of chunks)
      await folder.blob(chunk).catch((error: unknown) => {
        if (!isLost(error)) throw error;
        this.#lost.add(chunk.sha256);
      });
  }

  /** Counts the records of a part that will be copied, because compaction does not flag every segment it rewrites. */
  async #mayLackRecords({ source, isAdopted }: Part): Promise<boolean> {
    if (source === undefined || isAdopted) return true;
    let missing = source.end - source.base;
    for await (const chunk of archivedBatches(this.tierOf(source).reader, [source], source.base))
      forEachBatch(chunk, ({ recordCount }) => {
        missing -= recordCount;
      });
    return missing > 0;
  }

  /** The brokers' state must stay as of the cut, and a mirror fetches its records again. */
  #extends({ id, name, mirror }: SavedTopic): boolean {
    return this.#mode.isLatest && this.#topics.has(id) && !isInternal(name) && mirror === undefined;
  }

  /** A segment that production has replaced or deleted during a drill is not lost: the copy follows that change. */
  async #join(): Promise<void> {
    const listed = this.#mode.takesOver ? [] : this.#mode.tiers.flatMap(({ manifest }) => segmentsIn(manifest));
    for (const { id } of await this.live.superseded(listed.filter((one) => this.#lost.has(one.id))))
      this.#lost.delete(id);
    const kept = this.tiers
      .flatMap(({ manifest }) => manifest.kept ?? [])
      .filter(({ segment }) => !this.#lost.has(segment.id));
    this.#kept = Map.groupBy(kept, ({ topicId, shard }) => `${topicId}/${shard}`);
    this.#topics = new Map(
      joinTiers(this.tiers, ({ id }) => !this.#lost.has(id)).map(({ topic }) => [topic.id, topic]),
    );
  }
}

/** The snapshot has no positions in this topic, so its consumers start as after an archive restore. */
function emptyTopic(
  { name, id, settings, shards, shardCount }: JoinedTopic<ArchiveTier>['topic'],
  annotations: SavedTopic['overrides']['annotations'],
): SavedTopic {
  const ends = Array<number>(shardCount).fill(0);
  for (const { shard, reserved, segments } of shards) ends[shard] = Math.max(reserved, segments.at(-1)?.end ?? 0);
  const overrides = mergeOverrides({}, { annotations: { ...annotations, ...restoreAnnotations(ends) } });
  return { name, id, settings, overrides, shards: [], segments: [] };
}

function wholeShardDamaged({ settings }: SavedTopic, shard: number, { logStart, end, epoch }: SavedShard): Part {
  const empty = { id: '', instance: settings.engine, appendedAt: 0, chunks: [] };
  return { ...empty, shard, base: logStart, end, epoch, lost: true, isDamaged: true };
}

/** Includes a bad sector, but not a frozen object, which can be thawed. */
function isLost(error: unknown): boolean {
  return isUnreadable(error) || isStorageError(error, 'IO_ERROR');
}
