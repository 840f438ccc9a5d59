/**
 * Takes a snapshot of a running cluster, from any of its nodes:
 *
 *     pause retention and compaction -> open all shards -> fix their end offsets (the cut) -> save Meta rows
 *     -> copy compacted topics -> resume compaction -> copy other topics -> write the manifest
 *
 * Until the manifest is written, the stored data belongs to no snapshot, and the next one can reuse it.
 */

import type { BlobStore } from '../engine.ts';
import { FIRST_FORMAT, readFormat } from '../membership/format.ts';
import type { Meta } from '../meta/port.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { RobustError, StorageError } from '../runtime/errors.ts';
import type { Clock, Random } from '../runtime/world.ts';
import type { SegmentInfo } from '../shard.ts';
import type { Storage } from '../storage/interface.ts';
import type { Topic } from '../topic.ts';
import { allSnapshotsIn, around } from './catalog.ts';
import { type AskNodes, type Cut, cutLogs, isDisturbed, shardKey, snapshotDisturbedError, whileHeld } from './cut.ts';
import { isDamage } from './damage-marks.ts';
import { BlobWriter, SnapshotFolder } from './folder.ts';
import { nameAt, type SavedSegment, type SavedTopic, SNAPSHOT_NAME, type SnapshotManifest } from './format.ts';
import { forEachConcurrently } from './jobs.ts';
import { indexesOf, isCompacted, readTopics, type TopicAtCut, unlessDeleted, withRetries } from './live-topics.ts';
import { withLock } from './lock.ts';
import { saveRows } from './meta-rows.ts';
import { readOrigin } from './origin-row.ts';
import { PausedNodes } from './paused-nodes.ts';
import { reusableBlobs } from './reusable-blobs.ts';
import { type ShardInSnapshot, saveShard } from './save-shard.ts';
import { readTableRows } from './table-rows.ts';

const OPEN_CONCURRENCY = 64;
/** Each copy holds a chunk twice in memory, plus one read. */
const COPY_CONCURRENCY = 4;
/** Together, the attempts take longer than a cluster needs to detect that a node is down. */
const MAX_TRIES = 5;
const BETWEEN_TRIES_MS = 1000;

export interface TakeOptions {
  readonly storage: Storage;
  readonly meta: Meta;
  readonly ask: AskNodes;
  readonly store: BlobStore;
  readonly cluster: string;
  readonly server: string;
  /** Stored in the manifest. */
  readonly addedEngines?: object | undefined;
  /** Stored in the manifest. */
  readonly archives?: SnapshotManifest['archives'];
  /** Defaults to the current time. */
  readonly name?: string | undefined;
  /** Reads and stores everything again, which also replaces damaged data in the store. */
  readonly full?: boolean | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal: AbortSignal;
  readonly progress?: (progress: TakeProgress) => void;
}

export interface TakeProgress {
  readonly shardsDone: number;
  readonly shards: number;
  readonly bytes: number;
  readonly newBytes: number;
}

/**
 * @throws SNAPSHOT_EXISTS, SNAPSHOT_BUSY, SNAPSHOT_DISTURBED, INVALID_ARGUMENT; errors from reading a shard or writing
 * to the store
 */
export async function takeSnapshot(options: TakeOptions): Promise<SnapshotManifest> {
  const { store, clock, signal, name = nameAt(clock.wall()) } = options;
  if (!SNAPSHOT_NAME.test(name))
    throw new StorageError('INVALID_ARGUMENT', `${JSON.stringify(name.slice(0, 100))} is not a valid snapshot name`, {
      hint: 'Use 1 to 64 lower case letters, digits, ., _ and -, and begin with a letter or digit',
    });
  const folder = new SnapshotFolder(store, options.cluster);
  const nodes = new PausedNodes(options);
  return withLock(folder, 'create', options, async (lock) => {
    try {
      const earlier = await earlierTopics(folder);
      const blobs = new BlobWriter(folder, options.full === true ? [] : await reusableBlobs(folder, options));
      const taken = await retryIfDisturbed(options, async () => {
        // from here on no other snapshot of this cluster can complete
        await nodes.pause({ compaction: true });
        await throwIfNameTaken(folder, name);
        return new SnapshotAttempt({ ...options, folder, nodes, blobs, earlier }).run();
      });
      const manifest = { name, ...(await clusterFields(options)), ...taken };
      signal.throwIfAborted();
      lock.check();
      await folder.putManifest(manifest);
      await lock.confirm().catch(async (error: unknown) => {
        await store.delete(folder.path('manifests', name));
        throw error;
      });
      return manifest;
    } finally {
      await nodes.resume();
    }
  });
}

export async function clusterFields(
  options: Pick<TakeOptions, 'meta' | 'cluster' | 'server' | 'addedEngines' | 'archives'>,
): Promise<Pick<SnapshotManifest, 'cluster' | 'server' | 'format'>> {
  const { meta, cluster, server, addedEngines, archives } = options;
  const origin = await readOrigin(meta);
  const format = await readFormat(meta);
  return {
    cluster,
    server,
    ...(format > FIRST_FORMAT && { format }),
    ...(addedEngines && { addedEngines }),
    ...(archives && { archives }),
    ...(origin && { origin }),
  };
}

async function retryIfDisturbed<T>({ clock, signal }: TakeOptions, attempt: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++)
    try {
      return await attempt();
    } catch (error) {
      if (tries === MAX_TRIES || !isDisturbed(error)) throw error;
      await sleep({ clock, signal }, (tries - 1) * BETWEEN_TRIES_MS);
      signal.throwIfAborted();
    }
}

async function throwIfNameTaken(folder: SnapshotFolder, name: string): Promise<void> {
  if ((await folder.names()).includes(name))
    throw new RobustError('SNAPSHOT_EXISTS', `snapshot ${name} already exists`, {
      hint: 'Use another name, or delete the existing snapshot',
    });
}

/**
 * The topics of the newest snapshot, by id. They are used only to avoid copying data again, so damaged entries are
 * ignored. Their lists are read too, so that damage is marked before any file is reused. They are not kept, so that
 * only the topics that are being copied have their segments in memory.
 */
async function earlierTopics(folder: SnapshotFolder): Promise<Map<string, SavedTopic>> {
  const topics = new Map<string, SavedTopic>();
  const newest = (await allSnapshotsIn([folder], around(Infinity, 0))).findLast(
    ({ manifest }) => !('scheduled' in manifest),
  )?.manifest;
  if (newest === undefined || newest instanceof RobustError) return topics;
  try {
    for await (const topic of folder.topics(newest)) topics.set(topic.id, topic);
    for (const topic of topics.values()) await folder.segments(topic);
  } catch (error) {
    if (!isDamage(error)) throw error;
  }
  return topics;
}

interface SnapshotContext extends TakeOptions {
  readonly folder: SnapshotFolder;
  readonly nodes: PausedNodes;
  readonly blobs: BlobWriter;
  readonly earlier: ReadonlyMap<string, SavedTopic>;
}

/** A topic whose shards are being copied. */
interface TopicCopy {
  readonly topic: TopicAtCut;
  readonly shards: ShardInSnapshot[];
  left: number;
  earlier?: Promise<ReadonlyMap<number, readonly SavedSegment[]>>;
}

class SnapshotAttempt {
  readonly #parts: SnapshotContext;
  /** The shards that were opened, with the segments that compacted ones had at that time. */
  readonly #beforeCut = new Map<string, readonly SegmentInfo[] | undefined>();
  readonly #saved: SavedTopic[] = [];
  #savedBytes = 0;
  readonly #progress = { shardsDone: 0, shards: 0, bytes: 0 };

  constructor(parts: SnapshotContext) {
    this.#parts = parts;
  }

  async run(): Promise<Omit<SnapshotManifest, 'name' | 'cluster' | 'server'>> {
    const { meta, clock, nodes, blobs } = this.#parts;
    const before = await readTopics(this.#parts);
    await this.#openShards(before);
    const tables = await readTableRows(meta);
    const cut = await cutLogs(nodes.ask, nodes.holder, whileHeld(this.#parts));
    const takenAt = Math.floor(clock.wall());
    // read after the cut, so that everything its records refer to exists
    const topics = await readTopics(this.#parts, before);
    const rows = await saveRows(meta, (all) => blobs.putList(all));
    rows.push(...(await blobs.putList(tables)));
    this.#progress.shards = topics.reduce((sum, { shards }) => sum + shards, 0);
    await this.#copy(topics.filter(isCompacted), cut);
    // a failure is harmless, since the request is repeated every second
    await nodes.pause({ compaction: false }).catch(() => {});
    await this.#copy(
      topics.filter((topic) => !isCompacted(topic)),
      cut,
    );
    const pages = await blobs.putList(this.#saved.sort((a, b) => (a.name < b.name ? -1 : 1)));
    const bytes = this.#savedBytes;
    return { takenAt, topicCount: this.#saved.length, bytes, newBytes: blobs.newBytes, rows, topics: pages };
  }

  /** Opens all shards of the topics, since only an open shard knows its end offset. */
  #openShards(topics: readonly Topic[]): Promise<void> {
    const { storage } = this.#parts;
    const shards = topics.flatMap((topic) => indexesOf(topic).map((index) => ({ topic, index })));
    return forEachConcurrently(shards, OPEN_CONCURRENCY, this.#parts, ({ topic, index }) =>
      unlessDeleted(this.#parts, topic.id, async () => {
        const segments = await withRetries(this.#parts, `${topic.name}/${index}`, () =>
          storage.shard(topic, index).segments(),
        );
        this.#beforeCut.set(shardKey(topic.id, index), isCompacted(topic) ? segments : undefined);
      }),
    );
  }

  #copy(topics: readonly TopicAtCut[], cut: Cut): Promise<void> {
    const jobs = topics.flatMap((topic) => {
      const copy: TopicCopy = { topic, shards: [], left: topic.shards };
      return indexesOf(topic).map((index) => ({ copy, index }));
    });
    return forEachConcurrently(jobs, COPY_CONCURRENCY, this.#parts, ({ copy, index }, signal) =>
      unlessDeleted(this.#parts, copy.topic.id, async () => {
        copy.shards[index] = await this.#copyShard(copy, index, cut, signal);
        this.#progress.shardsDone++;
        this.#reportProgress(0);
        if (--copy.left === 0) await this.#finish(copy);
      }),
    );
  }

  async #copyShard(copy: TopicCopy, index: number, cut: Cut, signal: AbortSignal): Promise<ShardInSnapshot> {
    const { storage, blobs } = this.#parts;
    const { topic } = copy;
    const key = shardKey(topic.id, index);
    const found = cut.get(key);
    if (found === undefined && this.#beforeCut.has(key))
      throw snapshotDisturbedError(`${topic.name}/${index} changed its owner`);
    // a shard that was created during the attempt and was not open at the cut had no records then
    const { logStart = 0, end = 0, epoch = 0, openFrom } = found ?? {};
    copy.earlier ??= this.#earlierSegments(topic.id);
    return saveShard(
      storage.shard(topic, index),
      { logStart, end, epoch, openFrom },
      {
        blobs,
        signal,
        earlier: (await copy.earlier).get(index) ?? [],
        beforeCut: this.#beforeCut.get(key),
        withRetries: (ask) => withRetries(this.#parts, `${topic.name}/${index}`, ask),
        saved: (bytes) => this.#reportProgress(bytes),
      },
    );
  }

  async #earlierSegments(topicId: string): Promise<ReadonlyMap<number, readonly SavedSegment[]>> {
    const topic = this.#parts.earlier.get(topicId);
    try {
      return topic === undefined ? new Map() : await this.#parts.folder.segments(topic);
    } catch (error) {
      if (isDamage(error)) return new Map();
      throw error;
    }
  }

  async #finish(copy: TopicCopy): Promise<void> {
    const { name, id, overrides, settings, stored } = copy.topic;
    const shards = copy.shards.splice(0);
    delete copy.earlier;
    const all = shards.flatMap((shard) => shard.segments);
    const segments = await this.#parts.blobs.putList(all);
    for (const { chunks } of all) for (const { bytes } of chunks) this.#savedBytes += bytes;
    this.#saved.push({
      name,
      id,
      overrides,
      settings,
      shards: shards.map(({ bounds }) => bounds),
      segments,
      ...stored,
    });
  }

  #reportProgress(bytes: number): void {
    this.#progress.bytes += bytes;
    this.#parts.progress?.({ ...this.#progress, newBytes: this.#parts.blobs.newBytes });
  }
}
