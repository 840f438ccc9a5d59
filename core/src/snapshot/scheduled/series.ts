/** The scheduled snapshots that one node takes in a row. Each builds on the previous one, which stays in memory. */
import { sleep } from '../../runtime/async/sleep.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import type { Random } from '../../runtime/world.ts';
import { PAUSE_LEASE_MS } from '../../storage/snapshot-pause.ts';
import { type AskNodes, newestEnds, shardKey } from '../cut.ts';
import { fileOf, type SnapshotFolder } from '../folder.ts';
import {
  type BlobRef,
  nameAt,
  type SavedRow,
  type SavedSegment,
  type SavedTopic,
  type SnapshotManifest,
} from '../format.ts';
import { indexesOf, type LiveCluster, readTopics } from '../live-topics.ts';
import { type CopyOptions, loadCopies, ShardCopier, type ShardCopies } from '../shard-copier.ts';
import { type StateAtCut, stateAtCut } from '../state-at-cut.ts';
import { Inventory } from './inventory.ts';
import { ownArchives } from './left-out.ts';
import { DAILY_LEVEL, DAY_MS, dueLevel, mergeChunks } from './merge.ts';
import { type CheckStore, isShared, levelOf, PackWriter } from './packs.ts';
import { Pages } from './pages.ts';
import type { StaleShard } from './row.ts';
import { hasLostTopic, sparedTimes } from './spared.ts';

const MAX_CUTS = 3;
const BETWEEN_CUTS_MS = 500;
const VERIFY_ALL_MS = 7 * DAY_MS;
/** An expiry rule deletes old packs that the newest snapshot still needs. */
const LIST_EVERY_MS = 3_600_000;

export interface SeriesOptions extends LiveCluster {
  readonly random: Random;
  readonly ask: AskNodes;
  readonly everyMs: number;
  readonly keepMs: number;
  /** Also copies the ranges that an archive lists. */
  readonly copiesArchives: boolean;
}

export interface Taken {
  readonly manifest: SnapshotManifest;
  readonly stale: readonly StaleShard[];
  /** By file, the bytes of it that the snapshot needs. */
  readonly files: ReadonlyMap<string, number>;
  /** Packs below this level are due for a merge. */
  readonly level: number;
  readonly saved: readonly SavedTopic[];
}

type ClusterFields = Pick<SnapshotManifest, 'cluster' | 'server' | 'archives' | 'origin'>;

export class Series {
  readonly inventory: Inventory;
  /** The snapshot whose files the next one reuses. */
  previous: SnapshotManifest | undefined;
  readonly #options: SeriesOptions;
  readonly #chunkWriter: PackWriter;
  readonly #pageWriter: PackWriter;
  readonly #pages: Pages;
  /** Of the packs that this process has written. */
  readonly #sizes = new Map<string, number>();
  readonly #merging = { level: 0, packs: new Set<string>() };
  #copies: ShardCopies = new Map();
  /** Of the previous snapshot. */
  #files: Taken['files'] = new Map();
  #saved: Taken['saved'] = [];
  #newBytes = 0;
  /** The time of the snapshot after which the packs were last listed. */
  #listedAt = Number.NEGATIVE_INFINITY;

  /** @param folder returns the folder in the store as it is open now */
  constructor(options: SeriesOptions, folder: () => SnapshotFolder) {
    const store = async (name: string, bytes: Uint8Array, contentBytes: number): Promise<void> => {
      await folder().put(folder().path('packs', name), bytes);
      this.#sizes.set(name, contentBytes);
      this.#newBytes += bytes.length;
    };
    this.#options = options;
    this.#chunkWriter = new PackWriter({ ...options, store });
    this.#pageWriter = new PackWriter({ ...options, store });
    this.#pages = new Pages(this.#pageWriter);
    this.inventory = new Inventory(options);
  }

  /** @throws SNAPSHOT_UNKNOWN, SNAPSHOT_DAMAGED */
  async continueFrom(folder: SnapshotFolder, name: string): Promise<void> {
    const manifest = await folder.manifest(name);
    const saved = await Array.fromAsync(folder.topics(manifest));
    this.#copies = await loadCopies(folder, saved, manifest.takenAt);
    [this.#saved, this.previous] = [saved, manifest];
  }

  /** Stores everything but the manifest. */
  async take(fields: ClusterFields, hasPredecessor: boolean): Promise<Taken> {
    const { clock, copiesArchives, everyMs } = this.#options;
    const { damaged, sequence } = this.inventory;
    await this.#flush();
    const scheduled = Math.max(sequence, this.previous?.scheduled ?? 0) + 1;
    const level = dueLevel(scheduled, clock.wall(), this.previous?.takenAt ?? 0);
    this.#chunkWriter.level = this.previous === undefined ? level : 0;
    // pages hold users' keys, so none outlives its day
    this.#pageWriter.level = Math.min(level, DAILY_LEVEL - 1);
    this.#pages.begin(
      (page) => this.#files.has(fileOf(page)) && levelOf(fileOf(page)) >= level && !damaged.has(fileOf(page)),
    );
    let archives = Object.keys((!copiesArchives && fields.archives) || {});
    if (fields.origin !== undefined) archives = await ownArchives(this.#options, archives, this.previous === undefined);
    const leavesOut = (instance: string): boolean => archives.includes(instance);
    const blobs: CopyOptions['blobs'] = {
      put: (bytes) => this.#chunkWriter.put(bytes),
      hasAll: (chunks) => damaged.size === 0 || !chunks.some((chunk) => damaged.has(fileOf(chunk))),
    };
    const copier = new ShardCopier(this.#copies, { ...this.#options, blobs, scheduled: { everyMs, leavesOut } });
    let copied = await this.#cutAndCopy(copier);
    for (let cuts = 1; cuts < MAX_CUTS && copier.isWorthRetrying; cuts++) {
      await sleep(this.#options, BETWEEN_CUTS_MS);
      copied = await this.#cutAndCopy(copier);
    }
    const { stale, files, saved, ...lists } = await this.#putLists(copied);
    await this.#flush();
    const { takenAt, rows } = copied;
    const counts = { newBytes: this.#newBytes, ...(stale.length > 0 && { staleShards: stale.length }) };
    const manifest = { name: `auto-${nameAt(takenAt)}`, ...fields, takenAt, scheduled, rows, ...lists, ...counts };
    this.#newBytes = 0;
    const isBlank = hasPredecessor && copied.topics.every(({ internal }) => internal);
    const isHit = hasLostTopic(this.#saved, saved) || [...this.#copies.values()].some(({ isTrimmed }) => isTrimmed);
    const spared = sparedTimes(this.previous, isHit, takenAt - this.#options.keepMs);
    const before = this.previous && { previousAt: this.previous.takenAt };
    const marks = { ...before, ...(isBlank && { isBlank }), ...(spared.length > 0 && { spared }) };
    return { manifest: { ...manifest, ...marks }, stale, files, level, saved };
  }

  /**
   * Call it once Meta names the snapshot, because no later one can then need a file that it has dropped.
   * @param names the result of {@link Inventory.list}
   */
  async maintain(
    folder: SnapshotFolder,
    { manifest, files, level, saved }: Taken,
    names?: ReadonlySet<string>,
  ): Promise<void> {
    const { clock, everyMs } = this.#options;
    const { inventory } = this;
    [this.#files, this.#saved] = [files, saved];
    for (const copy of this.#copies.values()) copy.isTrimmed = false;
    const isDaily = level >= DAILY_LEVEL;
    this.#merging.level = Math.max(this.#merging.level, level);
    const dropped = [...this.#sizes.keys()].filter((file) => !files.has(file) && this.#sizes.delete(file));
    // deleted records must not stay in a pack for as long as their neighbors
    for (const [file, bytes] of files)
      if (levelOf(file) < level || (isDaily && isShared(file) && bytes !== this.#sizes.get(file)))
        this.#merging.packs.add(file);
    inventory.add(manifest, files.keys());
    if (names !== undefined) await inventory.update(folder, names);
    inventory.addOrphans(dropped);
    const known = inventory.damaged.size;
    const checkStore: CheckStore = async () => void (await folder.manifest(manifest.name));
    await this.#merge(folder, checkStore);
    await inventory.verify(folder, everyMs / VERIFY_ALL_MS, checkStore);
    // one missing file suggests more
    if (isDaily || manifest.takenAt - this.#listedAt >= LIST_EVERY_MS || inventory.damaged.size > known) {
      await inventory.compareWithListing(folder, manifest.takenAt);
      this.#listedAt = manifest.takenAt;
    }
    if (names !== undefined) await inventory.prune(folder, manifest, Math.min(deletionTime(clock), manifest.takenAt));
  }

  /** After a failure, since the store may be full. Meta must still name this node. */
  async prune(folder: SnapshotFolder, isAbandoned: boolean): Promise<void> {
    const now = deletionTime(this.#options.clock);
    const names = await this.inventory.list(folder);
    if (names === undefined) return;
    await this.inventory.update(folder, names);
    if (isAbandoned) await this.inventory.compareWithListing(folder, now);
    await this.inventory.prune(folder, this.previous, now);
  }

  /** All pauses of a snapshot together take at most half of the interval, however long the copy takes. */
  async #cutAndCopy(copier: ShardCopier): Promise<StateAtCut> {
    const { random, everyMs } = this.#options;
    const briefMs = Math.min(PAUSE_LEASE_MS, everyMs / MAX_CUTS / 2);
    const ask: AskNodes = (request) => this.#options.ask({ ...request, briefMs });
    const holder = random.uuid();
    const before = await readTopics(this.#options);
    try {
      await ask({ type: 'pause', holder, compaction: true });
      await copier.prepare(before, newestEnds(await ask({ type: 'ends', holder, internalOnly: false })));
      const state = await stateAtCut(this.#options, { ask, holder }, before, async (rows) =>
        this.#pages.putList<SavedRow>(await Array.fromAsync(rows), ({ key }) => `row ${key}`),
      );
      await copier.copy(state.topics, state.cut, state.takenAt);
      return state;
    } finally {
      await ask({ type: 'resume', holder }).catch(() => {});
    }
  }

  async #putLists({
    topics,
    rows,
  }: StateAtCut): Promise<
    Pick<Taken, 'stale' | 'files' | 'saved'> & Pick<SnapshotManifest, 'topics' | 'topicCount' | 'bytes'>
  > {
    const saved: SavedTopic[] = [];
    const stale: StaleShard[] = [];
    const files = new Map<string, number>();
    const need = (refs: readonly BlobRef[]): void => {
      for (const ref of refs) files.set(fileOf(ref), (files.get(fileOf(ref)) ?? 0) + ref.bytes);
    };
    const live: ShardCopies = new Map();
    for (const topic of topics) {
      const { name, id, overrides, settings, stored } = topic;
      const copies = indexesOf(topic).flatMap((index) => this.#copies.get(shardKey(id, index)) ?? []);
      if (copies.some(({ problem }) => problem) && (await this.#options.storage.isDeleted(id))) continue;
      const shards = copies.map((copy, shard) => {
        const { bounds, segments, savedAt, problem } = copy;
        live.set(shardKey(id, shard), copy);
        for (const { chunks } of copy.unused ?? []) need(chunks.map((chunk) => ({ ...chunk, bytes: 0 })));
        for (const { chunks } of segments) need(chunks);
        if (problem === undefined) return bounds;
        stale.push({ topic: name, shard, savedAt, problem });
        return { ...bounds, staleSince: savedAt };
      });
      // the last segment of a shard changes often, and the others rarely
      const put = (from: number, to?: number): Promise<BlobRef[]> =>
        this.#pages.putList(
          copies.flatMap(({ segments }) => segments.slice(from, to)),
          (segment) => segment.id,
        );
      saved.push({
        name,
        id,
        overrides,
        settings,
        shards,
        segments: [...(await put(0, -1)), ...(await put(-1))],
        ...stored,
      });
    }
    this.#copies = live;
    const bytes = [...files.values()].reduce((sum, more) => sum + more, 0);
    const pages = await this.#pages.putList(saved, ({ id }) => id);
    need([...rows, ...pages, ...saved.flatMap(({ segments }) => segments)]);
    return {
      stale: stale.sort((a, b) => a.savedAt - b.savedAt),
      files,
      saved,
      topics: pages,
      topicCount: saved.length,
      bytes,
    };
  }

  /** Takes at most a quarter of the interval, and continues after the next snapshot. */
  async #merge(folder: SnapshotFolder, checkStore: CheckStore): Promise<void> {
    const { clock, everyMs, signal } = this.#options;
    const { level, packs } = this.#merging;
    const until = clock.monotonic() + everyMs / 4;
    const options = { folder, writer: this.#chunkWriter, packs, damaged: this.inventory.damaged, checkStore };
    this.#chunkWriter.level = level;
    for (const copy of packs.size > 0 ? this.#copies.values() : []) {
      if (signal.aborted || clock.monotonic() > until) return;
      const merged: SavedSegment[] = [];
      for (const segment of copy.segments) merged.push(await mergeChunks(segment, options));
      copy.segments = merged;
    }
    packs.clear();
    this.#merging.level = 0;
  }

  async #flush(): Promise<void> {
    await this.#chunkWriter.flush();
    await this.#pageWriter.flush();
  }
}
