/**
 * Keeps the manifests of one instance in sync with its segments. A document's number is reserved in Meta before the
 * document is written, so that two processes never write different bytes under one number. The completed write is then
 * recorded in Meta. A segment may be deleted only if the newest manifest that may be in the store does not list it, so
 * that a restore from that manifest finds every segment it lists.
 */

import { createHash } from 'node:crypto';
import type { Topic } from '../adapter.ts';
import type { ArchivePlace, ArchiveShelf } from '../engine.ts';
import { type ErrorJson, errorToJson, StorageError } from '../errors.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { NEW_HEAD } from '../shard/chain.ts';
import { asStorageError } from '../shard/failure.ts';
import { instancesOf, isArchiveTier } from '../topics/tiers.ts';
import type { Clock, Counter, Random } from '../world.ts';
import { headsOf, locate, type OpenRow, type SealedRows, sealedRows, shardNameOf, shardsOn } from './chains.ts';
import { type ArchivedSegment, type ArchivedTopic, encodeDocument, paginate } from './manifest.ts';
import {
  type DurableManifest,
  MANIFEST_ROWS,
  type ManifestRow,
  manifestKey,
  manifestRowCodec,
  NEW_MANIFESTS,
} from './manifest-row.ts';
import { OtherInstances } from './other-instances.ts';

export interface ManifestUpdaterOptions {
  readonly instance: string;
  readonly shelf: ArchiveShelf;
  readonly cluster: string;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  /** At most one document is written per interval. */
  readonly intervalMs: number;
  /** 4 MiB by default. */
  readonly pageBytes?: number;
  readonly written: Counter;
  readonly failures: Counter;
  topics(): Iterable<Topic>;
  /** All instances that have manifests. */
  archives?(): readonly string[];
}

/** Shown to operators. */
export interface ManifestStatus {
  readonly instance: string;
  /** The number of the newest manifest known to be in the store; 0: none. */
  readonly number: number;
  readonly writtenAt: number;
  /** Totals of the segments that it lists. */
  readonly segments: number;
  readonly bytes: number;
  /** True if something has changed since it was written. */
  readonly isBehind: boolean;
  /** Why the last attempt failed. */
  readonly error?: ErrorJson;
}

/** How many manifests are kept, including the newest, so that an operator can inspect older ones. */
const MANIFESTS_KEPT = 10;
/** The maximum number of documents deleted in one round. */
const MAX_DELETES_PER_ROUND = 100;
const EMPTY_DIGEST = digestOf([], []);

export class ManifestUpdater {
  readonly #options: ManifestUpdaterOptions;
  readonly #others: OtherInstances;
  /** The segments of each shard, as last read from Meta. */
  readonly #shards = new Map<string, readonly ArchivedSegment[]>();
  /** The open segment of each shard, as last read from Meta. */
  readonly #open = new Map<string, OpenRow>();
  /** The log start offsets of the shards in the last manifest. */
  readonly #starts = new Map<string, number>();
  /** Shards changed since they were last read; `all` before the first read, or when changes were missed. */
  #touched: Set<string> | 'all' = 'all';
  /** Topics or their settings have changed. */
  #topicsChanged = false;
  /** The segments listed by any manifest that may be the newest in the store; `undefined`: not known yet. */
  #listed: Set<string> | undefined;
  /** The Meta revision up to which all moves from other instances have been reported or read. */
  #movesUpTo = 0;
  #writing = false;
  /** The shard whose chain is being read. */
  #reading: string | undefined;
  #newest: DurableManifest | undefined;
  #error: StorageError | undefined;
  /** The earliest time for the next manifest, in monotonic ms. */
  #dueAt = 0;

  constructor(options: ManifestUpdaterOptions) {
    this.#options = options;
    this.#others = new OtherInstances(options.meta);
  }

  /** Call when a shard has gained or lost a segment on the instance. */
  touch(shard: string): void {
    if (this.#touched !== 'all') this.#touched.add(shard);
  }

  /** Call when a segment's row has been deleted, as that of an open segment is if it turns out to be empty. */
  rowDeleted(key: string): void {
    const shard = shardNameOf(key);
    // a round in progress may have read the row already
    if (this.#open.get(shard)?.key === key || this.#reading === shard) this.touch(shard);
  }

  /** Call when a segment of a topic has been sealed on any instance, or is leaving it. */
  segmentChanged(topicId: string, instance: string, isSealed: boolean): void {
    if (this.#others.segmentChanged(topicId, instance, isSealed)) this.#topicsChanged = true;
  }

  /** Call, in the order of revisions, when a segment has moved here from another instance. */
  movedIn(shard: string, revision: number): void {
    this.touch(shard);
    this.#movesUpTo = Math.max(this.#movesUpTo, revision);
  }

  /** Call when a shard's log start has moved, possibly into the middle of a segment. */
  trimmed(shard: string, logStart: number): void {
    if (this.#shards.has(shard) && this.#starts.get(shard) !== logStart) this.#topicsChanged = true;
  }

  /** Call when changes may have been missed. */
  touchAll(): void {
    this.#others.forget();
    this.#touched = 'all';
  }

  /** Call while another node writes the manifests, since this node then no longer knows what the newest one lists. */
  standBy(): void {
    this.touchAll();
    this.#listed = undefined;
    this.#newest = undefined;
  }

  markTopicsChanged(): void {
    this.#topicsChanged = true;
  }

  /** Call when a topic has been deleted. */
  forget(topicId: string): void {
    this.#others.forget(topicId);
    this.#drop((name) => name.startsWith(`${topicId}/`));
    this.#topicsChanged = true;
  }

  /** True if no manifest is being written and none that may be the newest lists the segment. */
  mayDelete(id: string): boolean {
    return !this.#writing && this.#listed !== undefined && !this.#listed.has(id);
  }

  status(): ManifestStatus {
    const segments = [...this.#shards.values()].flat();
    return {
      instance: this.#options.instance,
      number: this.#newest?.number ?? 0,
      writtenAt: this.#newest?.writtenAt ?? 0,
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
   * Writes a manifest if something has changed, and either one is due or `now` is set.
   * @throws the reason why the write failed
   */
  async round({ now = false }: { readonly now?: boolean } = {}): Promise<void> {
    const { clock, failures } = this.#options;
    if (!this.#isOutOfDate || (!now && clock.monotonic() < this.#dueAt)) return;
    const touched = this.#touched;
    const topicsChanged = this.#topicsChanged;
    this.#touched = new Set();
    this.#topicsChanged = false;
    this.#writing = true;
    try {
      await this.#write(touched);
      this.#error = undefined;
    } catch (error) {
      this.#restorePending(touched, topicsChanged);
      this.#error = asStorageError(error, `manifest of ${this.#options.instance}`);
      failures.value++;
      throw error;
    } finally {
      this.#writing = false;
      this.#reading = undefined;
    }
  }

  get #isOutOfDate(): boolean {
    return this.#topicsChanged || this.#touched === 'all' || this.#touched.size > 0;
  }

  #drop(isGone: (shard: string) => boolean): void {
    for (const byShard of [this.#shards, this.#open])
      for (const name of byShard.keys()) if (isGone(name)) byShard.delete(name);
  }

  #restorePending(touched: ReadonlySet<string> | 'all', topicsChanged: boolean): void {
    this.#topicsChanged ||= topicsChanged;
    if (touched === 'all') this.#touched = 'all';
    else for (const shard of touched) this.touch(shard);
  }

  async #write(touched: ReadonlySet<string> | 'all'): Promise<void> {
    const { meta, clock, instance, cluster, shelf, written } = this.#options;
    const writtenAt = Math.floor(clock.wall());
    const movesUpTo = await this.#readChains(touched);
    const topics = await this.#collectTopics();
    const otherArchives = await this.#otherArchives();
    const digest = digestOf(topics, otherArchives);
    const found = await meta.get(manifestKey(instance));
    const row = found === undefined ? NEW_MANIFESTS : manifestRowCodec.decode(found.value, found.key);
    const newest = row.durable.at(-1);
    // a document after the newest known manifest may have been written without being recorded
    const isKnown = newest !== undefined && row.next === newest.number + 1 && newest.digest === digest;
    if (isKnown || (newest === undefined && row.next === 1 && topics.length === 0)) {
      if (movesUpTo > (row.movesUpTo ?? 0)) await this.#commit({ ...row, movesUpTo }, found?.revision ?? 0);
      this.#newest = newest;
      this.#listed = idsOf(topics);
      return;
    }
    const pages = paginate(topics, this.#options.pageBytes);
    const number = row.next + pages.length - 1;
    const taken = await this.#commit({ ...row, next: number + 1 }, found?.revision ?? 0);
    // from here on this manifest may be the newest, whether or not its write is acknowledged
    if (this.#listed !== undefined) for (const id of idsOf(topics)) this.#listed.add(id);
    for (const [index, page] of pages.entries()) {
      const isLast = index === pages.length - 1;
      const document = {
        number: row.next + index,
        topics: page,
        pages: pages.length - 1,
        writtenAt,
        cluster,
        instance,
        ...(otherArchives.length > 0 && { otherArchives }),
      };
      await shelf.putManifest(document.number, encodeDocument({ ...document, kind: isLast ? 'manifest' : 'page' }));
    }
    const made: DurableManifest = { number, pages: pages.length - 1, writtenAt, digest };
    const durable = [...row.durable, made].slice(-MANIFESTS_KEPT);
    const cleared = await this.#deleteOldManifests(row.cleared, durable);
    await this.#commit({ next: number + 1, durable, cleared, ...(movesUpTo > 0 && { movesUpTo }) }, taken);
    this.#newest = made;
    this.#listed = idsOf(topics);
    this.#dueAt = clock.monotonic() + pages.length * this.#options.intervalMs;
    written.value++;
  }

  /**
   * Reads the chains of shards that have changed.
   * @returns the revision up to which they include all moves from other instances
   */
  async #readChains(touched: ReadonlySet<string> | 'all'): Promise<number> {
    const { meta, instance, shelf } = this.#options;
    const reported = this.#movesUpTo;
    const { names, movesUpTo } = touched === 'all' ? await shardsOn(meta, instance) : { names: touched, movesUpTo: 0 };
    this.#movesUpTo = Math.max(this.#movesUpTo, movesUpTo);
    if (touched === 'all') this.#drop((name) => !names.has(name));
    // Read all chains first. Locating a segment that was only just sealed waits for its rewrite, so under load each
    // shard would otherwise add a wait of its own, during which nothing is deleted.
    const chains = new Map<string, SealedRows>();
    for (const name of names) {
      this.#reading = name;
      const chain = await sealedRows(meta, name, instance);
      this.#reading = undefined;
      if (chain.open !== undefined) this.#open.set(name, chain.open);
      else this.#open.delete(name);
      chains.set(name, chain);
    }
    for (const [name, chain] of chains) {
      const known = new Map<string, ArchivePlace>(this.#shards.get(name)?.map(({ id, place }) => [id, place]));
      const segments = await locate(chain, shelf, known);
      if (segments.length > 0) this.#shards.set(name, segments);
      else this.#shards.delete(name);
    }
    return Math.max(reported, movesUpTo);
  }

  /** The topics that have segments on the instance or are configured to archive to it. */
  async #collectTopics(): Promise<ArchivedTopic[]> {
    const { meta, instance, topics } = this.#options;
    const heads = await headsOf(meta);
    const gathered: ArchivedTopic[] = [];
    this.#starts.clear();
    const archives = this.#options.archives?.().filter((name) => name !== instance) ?? [];
    for (const topic of topics()) {
      const { id, name, shards: shardCount, settings } = topic;
      const shards = Array.from({ length: shardCount }, (_, shard) => {
        const shardName = `${id}/${shard}`;
        const { epoch, logStart, reserved, nextSeq } = heads.get(shardName) ?? NEW_HEAD;
        this.#starts.set(shardName, logStart);
        const segments = (this.#shards.get(shardName) ?? []).filter(({ end }) => end > logStart);
        const open = this.#open.get(shardName);
        return { shard, epoch, logStart, reserved, nextSeq, segments, ...(open && { unsealedFrom: open.base }) };
      });
      const isEmpty = shards.every(({ segments, unsealedFrom }) => segments.length === 0 && unsealedFrom === undefined);
      if (isEmpty && !isArchiveTier(settings, instance)) continue;
      const otherInstances = await this.#others.of(topic, archives);
      gathered.push({
        name,
        id,
        shardCount,
        settings,
        ...(otherInstances.length > 0 && { otherInstances }),
        shards: shards.filter(({ nextSeq }) => nextSeq > 1),
      });
    }
    return gathered.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The other instances that a restore needs: those that a topic's settings name, or whose manifest has topics. */
  async #otherArchives(): Promise<string[]> {
    const { meta, instance, topics } = this.#options;
    const archives = new Set(this.#options.archives?.());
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

  /**
   * Deletes the documents of manifests that are no longer kept, stopping at the first failure.
   * @returns the number below which all are deleted
   */
  async #deleteOldManifests(from: number, durable: readonly DurableManifest[]): Promise<number> {
    const oldest = durable[0] as DurableManifest; // there is at least the one just written
    const to = Math.min(oldest.number - oldest.pages, from + MAX_DELETES_PER_ROUND);
    for (let number = from; number < to; number++) {
      try {
        await this.#options.shelf.deleteManifest(number);
      } catch {
        return number; // retried with the next manifest
      }
    }
    return Math.max(from, to);
  }

  /** @returns the row's revision */
  async #commit(row: ManifestRow, revision: number): Promise<number> {
    const { meta, random, instance } = this.#options;
    const key = manifestKey(instance);
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision }],
      puts: [{ key, value: manifestRowCodec.encode(row) }],
    });
    if (result.ok) return result.revision;
    throw new StorageError('META_GUARD_FAILED', 'another node is writing manifests for this instance', {
      where: key,
      retryable: true,
    });
  }
}

function idsOf(topics: readonly ArchivedTopic[]): Set<string> {
  return new Set(topics.flatMap(({ shards }) => shards.flatMap(({ segments }) => segments.map(({ id }) => id))));
}

/** Hashes only the fields that warrant a new manifest, since shard heads change constantly. */
function digestOf(topics: readonly ArchivedTopic[], otherArchives: readonly string[]): string {
  const hash = createHash('sha256');
  if (topics.length > 0) hash.update(otherArchives.join());
  for (const { name, id, shardCount, settings, otherInstances = [], shards } of topics) {
    hash.update(JSON.stringify([name, id, shardCount, settings, ...otherInstances]));
    for (const { shard, logStart, segments, unsealedFrom } of shards) {
      hash.update(JSON.stringify([shard, logStart, ...(unsealedFrom === undefined ? [] : [unsealedFrom])]));
      for (const segment of segments) hash.update(JSON.stringify(segment));
    }
  }
  return hash.digest('hex');
}
