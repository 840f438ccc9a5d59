/**
 * Keeps the manifests of one instance in sync with its segments. A segment may be deleted only if neither the newest
 * manifest that may be in the store nor its additions list it, so that a restore finds every segment that they list.
 */

import type { TopicEvent } from '../adapter.ts';
import type { HeadRow } from '../chain/chain.ts';
import { hasOutgrown } from '../chain/peak.ts';
import { type ErrorJson, errorToJson, StorageError } from '../runtime/errors.ts';
import { splitBySize } from '../runtime/split-by-size.ts';
import type { Timer } from '../runtime/world.ts';
import { instancesOf } from '../settings/tiers.ts';
import { asStorageError } from '../shard/failure.ts';
import type { Topic } from '../topic.ts';
import { AdditionsWriter, type FullListing } from './additions-writer.ts';
import { shardsOn } from './chains.ts';
import { listKept } from './kept.ts';
import { ListedShards } from './listed-shards.ts';
import {
  type ArchivedTopic,
  encodeDocument,
  type KeptSegment,
  type MetaPosition,
  PAGE_BYTES,
  paginate,
} from './manifest.ts';
import { digestOf, idsOf, ManifestContents, type ManifestSource, shardNamesOf } from './manifest-contents.ts';
import { ManifestLedger } from './manifest-ledger.ts';
import { type DurableManifest, isNewestLost, type ManifestRow } from './manifest-row.ts';
import { arrivesWithRecords, UrgentChanges } from './urgent-changes.ts';

export interface ManifestUpdaterOptions extends ManifestSource {
  /** At most one document of a full manifest is written per interval. */
  readonly intervalMs: number;
  /** Requests a round, because moves of a topic with `archive.within` must be listed now. */
  wake?(): void;
  /** Requests the engine's maintenance, because it may now delete write-ahead objects. */
  released?(): void;
  /** The segments that are stored only for an undo. No manifest lists them, so they must not wait for one. */
  keptForUndo?(): Iterable<string>;
}

/** Shown to operators. */
export interface ManifestStatus {
  readonly instance: string;
  /** The number of the newest manifest known to be in the store; 0: none. */
  readonly number: number;
  readonly writtenAt: number;
  /** The newest document with additions to that manifest, if any. */
  readonly additions?: { readonly number: number; readonly writtenAt: number };
  /** Totals of the segments that they list. */
  readonly segments: number;
  readonly bytes: number;
  /** True if something has changed since it was written. */
  readonly isBehind: boolean;
  /** Why the last attempt failed. */
  readonly error?: ErrorJson;
}

/** A full manifest that is ready to be written. */
interface Draft extends Pick<DurableManifest, 'writtenAt' | 'digest'> {
  readonly topics: readonly ArchivedTopic[];
  readonly otherArchives: readonly string[];
  readonly movesUpTo: number;
  readonly urgentUpTo: number;
  readonly asOf: MetaPosition;
}

/** How many manifests are kept, including the newest, so that an operator can inspect older ones. */
const MANIFESTS_KEPT = 10;
/** The maximum number of documents deleted in one round. */
const MAX_DELETES_PER_ROUND = 100;
/** Hundreds of documents with additions may lie between two large manifests. */
const MAX_DELETES_WITH_ADDITIONS = 2000;
/** A full manifest may be early by this fraction of the interval, if that saves a document with additions. */
const EARLY_FRACTION = 1 / 10;

export class ManifestUpdater {
  readonly urgent: UrgentChanges;
  readonly shards: ListedShards;
  readonly #options: ManifestUpdaterOptions;
  readonly #contents: ManifestContents;
  readonly #additions: AdditionsWriter;
  /** Shards changed since they were last read; `all` before the first read, or when changes were missed. */
  #touched: Set<string> | 'all' = 'all';
  /** Topics or their settings have changed. */
  #topicsChanged = false;
  /** The segments listed by any manifest that may be the newest in the store; `undefined`: not known yet. */
  #listed: Set<string> | undefined;
  /** As this node left it. */
  #ledger: ManifestLedger | undefined;
  #timer: Timer | undefined;
  /** Whether write-ahead objects wait for the next manifest. */
  #hasAppended = false;
  #writing = false;
  #kept: readonly KeptSegment[] = [];
  #newest: DurableManifest | undefined;
  #error: StorageError | undefined;
  /** The earliest time for the next manifest, in monotonic ms. */
  #dueAt = Number.NEGATIVE_INFINITY;

  constructor(options: ManifestUpdaterOptions) {
    this.#options = options;
    this.urgent = new UrgentChanges(options.clock, options.intervalMs);
    this.shards = new ListedShards(options, (shard) => this.touch(shard));
    this.#contents = new ManifestContents(options);
    this.#additions = new AdditionsWriter(options, this.#contents, () => options.wake?.());
  }

  /** Call when a shard has gained or lost a segment on the instance. */
  touch(shard: string): void {
    if (this.#touched !== 'all') this.#touched.add(shard);
  }

  /** Call when a segment's row has been deleted, as that of an open segment is if it turns out to be empty. */
  rowDeleted(key: string): void {
    this.shards.rowDeleted(key);
  }

  /** Call when a segment of a topic has been sealed on any instance, or is leaving it. */
  segmentChanged(topicId: string, instance: string, isSealed: boolean): void {
    if (this.#contents.others.segmentChanged(topicId, instance, isSealed)) this.#topicsChanged = true;
  }

  /** Call, in the order of revisions, when a segment has moved here from another instance. */
  movedIn(shard: string, revision: number, topic: Topic | undefined, firstAppendAt: number): void {
    this.touch(shard);
    this.#additions.movedIn(shard, revision, topic, firstAppendAt);
  }

  /** The log start may have moved into the middle of a segment. A restore needs the peak even without a segment. */
  headChanged(shard: string, { logStart, peak }: HeadRow, topic: Topic | undefined): void {
    const listed = this.#contents.heads.get(shard);
    const hasSegments = this.shards.has(shard);
    const isListed =
      hasSegments || (topic !== undefined && instancesOf(topic.settings).includes(this.#options.instance));
    // a restore takes the highest log start of all tiers, so each must follow an undo
    const hasMoved = hasSegments ? listed?.logStart !== logStart : logStart < (listed?.logStart ?? 0);
    if (hasMoved || (isListed && hasOutgrown(peak, listed?.peak))) this.#topicsChanged = true;
  }

  /** Call when changes may have been missed. */
  touchAll(): void {
    this.#forgetChanges();
    this.#additions.retryLater();
  }

  /** Call while another node writes the manifests, since this node then no longer knows what the newest one lists. */
  standBy(): void {
    this.#forgetChanges();
    this.#additions.standBy();
    this.shards.unreadable.clear();
    this.urgent.standBy();
    this.#listed = undefined;
    this.#newest = undefined;
  }

  /** Cancels the timers. Rounds can still be requested. */
  stop(): void {
    this.#timer?.cancel();
    this.#additions.stop();
  }

  markTopicsChanged(): void {
    this.#topicsChanged = true;
  }

  topicChanged(event: TopicEvent, revision: number): void {
    const { id, settings } = event.topic;
    this.#topicsChanged = true;
    const wasListed = event.type === 'deleted' && this.shards.drop((name) => name.startsWith(`${id}/`));
    if (event.type === 'deleted') this.#contents.others.forget(id);
    const isUrgent = this.urgent.note(
      event,
      revision,
      wasListed || instancesOf(settings).includes(this.#options.instance),
    );
    // the watch of the chains may lag behind
    const hasArrived = event.type === 'created' && arrivesWithRecords(event.topic);
    if (hasArrived || (isUrgent && event.type === 'altered'))
      for (const shard of shardNamesOf(event.topic)) this.touch(shard);
    if (!isUrgent) return;
    this.#wakeWhenDue();
  }

  /** Call when a segment that was appended to the instance has been sealed. */
  appended(): void {
    if (this.#hasAppended || this.#options.shelf.listed === undefined) return;
    this.#hasAppended = true;
    if (this.#dueAt > this.#options.clock.monotonic()) this.#wakeWhenDue();
  }

  /** True if no manifest is being written and none that may be the newest lists the segment. */
  mayDelete(id: string): boolean {
    return !this.#writing && this.#listed !== undefined && !this.#listed.has(id) && !this.#additions.mayList(id);
  }

  status(): ManifestStatus {
    const segments = this.shards.segments();
    const additions = this.#additions.newest;
    return {
      instance: this.#options.instance,
      number: this.#newest?.number ?? 0,
      writtenAt: this.#newest?.writtenAt ?? 0,
      ...(additions !== undefined && additions.number > (this.#newest?.number ?? 0) && { additions }),
      segments: segments.length,
      bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
      isBehind: this.#isOutOfDate,
      ...(this.#error === undefined ? {} : { error: errorToJson(this.#error) }),
    };
  }

  /** The age of the newest manifest in ms if it is out of date, otherwise 0. */
  get ageMs(): number {
    const writtenAt = this.#newest?.writtenAt;
    return this.#isOutOfDate && writtenAt !== undefined ? Math.max(0, this.#options.clock.wall() - writtenAt) : 0;
  }

  /**
   * Writes a manifest if something has changed, and either one is due or `now` is set. Otherwise writes the additions,
   * if they are due.
   * @throws the reason why the write failed
   */
  async round({ now = false }: { readonly now?: boolean } = {}): Promise<void> {
    const isFull = this.#isOutOfDate && (now || this.#isFullDue());
    if (!isFull && !this.#additions.isDue) return;
    this.#writing = true;
    try {
      await (isFull ? this.#writeFull() : this.#writeAdditions());
      this.#error = undefined;
      this.#wakeWhenDue();
    } catch (error) {
      this.#additions.retryLater();
      this.#error = asStorageError(error, `manifest of ${this.#options.instance}`);
      this.#options.failures.value++;
      throw error;
    } finally {
      this.#includeAdditions();
      this.#writing = false;
    }
  }

  /** With `archive.within`, a full manifest waits for the next round's moves, so that one document serves both. */
  #isFullDue(): boolean {
    const { clock, intervalMs } = this.#options;
    const lateMs = clock.monotonic() - this.#dueAt;
    if (clock.monotonic() >= this.urgent.dueAt) return true;
    if (this.#additions.isDue) return lateMs >= -EARLY_FRACTION * intervalMs;
    return lateMs >= Math.min(intervalMs, (this.#additions.shortestWithinMs() ?? 0) / 2);
  }

  #wakeWhenDue(): void {
    const { clock, wake } = this.#options;
    const ms = Math.min(this.urgent.dueAt, this.#hasAppended ? this.#dueAt : Infinity) - clock.monotonic();
    this.#timer?.cancel();
    if (ms <= 0) wake?.();
    else if (wake && Number.isFinite(ms)) this.#timer = clock.timer(ms + 1, wake);
  }

  /** A node that was frozen may not have noticed yet that another one took over, nor what that one has listed. */
  async #readLedger(): Promise<ManifestLedger> {
    const ledger = await ManifestLedger.read(this.#options);
    if (ledger.row.next !== (this.#ledger ?? ledger).row.next) {
      this.#forgetChanges();
      this.#listed = undefined;
    }
    this.#ledger = ledger;
    return ledger;
  }

  #forgetChanges(): void {
    this.#contents.others.forget();
    this.#additions.missed();
    this.#touched = 'all';
  }

  get #isOutOfDate(): boolean {
    return this.#topicsChanged || this.#touched === 'all' || this.#touched.size > 0;
  }

  #restorePending(touched: ReadonlySet<string> | 'all', topicsChanged: boolean): void {
    this.#topicsChanged ||= topicsChanged;
    if (touched === 'all') this.#touched = 'all';
    else for (const shard of touched) this.touch(shard);
  }

  async #writeAdditions(): Promise<void> {
    await this.#additions.write(await this.#readLedger());
  }

  #includeAdditions(): void {
    for (const [name, segments] of this.#additions.takeWritten()) this.shards.add(name, segments);
  }

  async #writeFull(): Promise<void> {
    const ledger = await this.#readLedger();
    const { clock, intervalMs, released } = this.#options;
    const startedAt = clock.monotonic();
    const hadAppended = this.#hasAppended;
    const touched = this.#touched;
    const topicsChanged = this.#topicsChanged;
    this.#touched = new Set();
    this.#topicsChanged = false;
    this.#hasAppended = false;
    try {
      await this.#additions.supersede(() => this.#write(ledger, touched));
      if (!hadAppended) return;
      // the wait for the engine's rewrites counts towards the interval
      this.#dueAt -= Math.min(clock.monotonic() - startedAt, intervalMs / 2);
      released?.();
    } catch (error) {
      this.#restorePending(touched, topicsChanged);
      this.urgent.failed();
      // the cause may be a segment of another topic, or the manifest's size
      if (this.#additions.shortestWithinMs() !== undefined) await this.#writeAdditions();
      throw error;
    }
  }

  async #write(ledger: ManifestLedger, touched: ReadonlySet<string> | 'all'): Promise<FullListing> {
    const writtenAt = Math.floor(this.#options.clock.wall());
    const { isUrgent, urgentUpTo } = this.urgent.begin(ledger.row.urgentUpTo);
    const topicsUpTo = touched === 'all' ? await this.#contents.newestTopicRevision() : 0;
    const movesUpTo = await this.#additions.during(ledger, this.#readChains(touched));
    // readers ignore the additions with lower numbers than this manifest
    this.#includeAdditions();
    const dueAt = this.#dueAt;
    const asOf = { era: ledger.row.era ?? 0, revision: this.#options.topicsRevision?.() ?? 0 };
    if (asOf.revision < topicsUpTo)
      throw new StorageError('META_GUARD_FAILED', 'this node does not know all topics yet', { retryable: true });
    const topics = await this.#contents.allTopics((name) => this.shards.get(name));
    const otherArchives = await this.#contents.otherArchives();
    this.#kept = await listKept(this.#options, this.#kept);
    const digest = digestOf(topics, otherArchives, this.#kept);
    const { next, durable } = ledger.row;
    const newest = durable.at(-1);
    // a document after the newest known manifest may have been written without being recorded
    const isKnown = newest !== undefined && next === newest.number + 1 && newest.digest === digest;
    const isUnused = newest === undefined && next === 1 && topics.length + this.#kept.length === 0;
    if (isUrgent || isNewestLost(ledger.row) || (!isKnown && !isUnused))
      await this.#put(ledger, { topics, otherArchives, writtenAt, digest, movesUpTo, urgentUpTo, asOf });
    else if (movesUpTo > (ledger.row.movesUpTo ?? 0)) await ledger.change({ movesUpTo });
    this.#newest = ledger.row.durable.at(-1);
    // a frequent urgent change must not postpone what it has deferred
    if (isUrgent && this.#isOutOfDate) this.#dueAt = dueAt;
    if (isUrgent) this.urgent.written(1 + (this.#newest?.pages ?? 0));
    this.urgent.listed(urgentUpTo);
    const ids = idsOf(topics);
    this.#listed = ids;
    const others = [...this.#kept.map(({ segment }) => segment.id), ...(this.#options.keptForUndo?.() ?? [])];
    await this.#options.shelf.listed?.(new Set([...ids, ...others]));
    return { number: this.#newest?.number ?? 0, ids, movesUpTo };
  }

  async #put(
    ledger: ManifestLedger,
    { topics, otherArchives, writtenAt, digest, movesUpTo, urgentUpTo, asOf }: Draft,
  ): Promise<void> {
    const { clock, instance, cluster, shelf, written, pageBytes, intervalMs } = this.#options;
    const keptPages = [...splitBySize(this.#kept, pageBytes ?? PAGE_BYTES, (one) => JSON.stringify(one).length)];
    const parts = [
      ...keptPages.map((kept) => ({ topics: [], kept })),
      ...paginate(topics, pageBytes).map((part) => ({ topics: part })),
    ];
    const pages = parts.length - 1;
    const first = await ledger.reserve(parts.length);
    // from here on this manifest may be the newest, whether or not its write is acknowledged
    if (this.#listed !== undefined) for (const id of idsOf(topics)) this.#listed.add(id);
    const head = { pages, writtenAt, cluster, instance, asOf, ...(otherArchives.length > 0 && { otherArchives }) };
    for (const [index, part] of parts.entries()) {
      const number = first + index;
      const bytes = encodeDocument({ ...head, kind: index === pages ? 'manifest' : 'page', number, ...part });
      await this.#additions.during(ledger, shelf.putManifest(number, bytes));
    }
    const newest = { number: first + pages, pages, writtenAt, digest, topicsUpTo: asOf.revision };
    const durable = [...ledger.row.durable, newest].slice(-MANIFESTS_KEPT);
    const cleared = await this.#additions.during(ledger, this.#deleteOldManifests(ledger.row, durable));
    await ledger.change({
      durable,
      cleared,
      urgentUpTo,
      ...(movesUpTo > (ledger.row.movesUpTo ?? 0) && { movesUpTo }),
    });
    this.#dueAt = clock.monotonic() + parts.length * intervalMs;
    written.value++;
  }

  /**
   * Reads the chains of shards that have changed.
   * @returns the revision up to which they include all moves from other instances
   */
  async #readChains(touched: ReadonlySet<string> | 'all'): Promise<number> {
    const { meta, instance, clock } = this.#options;
    const reported = this.#additions.movesUpTo;
    const { names, movesUpTo } = touched === 'all' ? await shardsOn(meta, instance) : { names: touched, movesUpTo: 0 };
    this.#additions.movesUpTo = Math.max(this.#additions.movesUpTo, movesUpTo);
    if (touched === 'all') this.shards.drop((name) => !names.has(name));
    // An urgent change does not wait for the engine's rewrites. After missed changes, a manifest of another node may
    // list a segment that looks new here.
    const mayDefer = (shard: string): boolean =>
      touched !== 'all' && clock.monotonic() >= this.urgent.dueAt && !this.urgent.needsListing(shard);
    await this.shards.read(names, mayDefer);
    return Math.max(reported, movesUpTo);
  }

  /**
   * Deletes the documents of manifests that are no longer kept, stopping at the first failure.
   * @returns the number below which all are deleted
   */
  async #deleteOldManifests(
    { cleared: from, added }: ManifestRow,
    durable: readonly DurableManifest[],
  ): Promise<number> {
    const oldest = durable[0] as DurableManifest; // there is at least the one just written
    const limit = added === undefined ? MAX_DELETES_PER_ROUND : MAX_DELETES_WITH_ADDITIONS;
    const to = Math.min(oldest.number - oldest.pages, from + limit);
    for (let number = from; number < to; number++) {
      try {
        await this.#options.shelf.deleteManifest(number);
      } catch {
        return number; // retried with the next manifest
      }
    }
    return Math.max(from, to);
  }
}
