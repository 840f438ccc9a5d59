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
import type { Storage } from '../storage/interface.ts';
import { allSnapshotsIn, around } from './catalog.ts';
import { type AskNodes, isDisturbed, shardKey } from './cut.ts';
import { isDamage } from './damage-marks.ts';
import { BlobWriter, SnapshotFolder } from './folder.ts';
import { nameAt, type SavedTopic, SNAPSHOT_NAME, type SnapshotManifest } from './format.ts';
import { forEachConcurrently } from './jobs.ts';
import { indexesOf, isCompacted, readTopics, type TopicAtCut } from './live-topics.ts';
import { withLock } from './lock.ts';
import { readOrigin } from './origin-row.ts';
import { PausedNodes } from './paused-nodes.ts';
import { reusableBlobs } from './reusable-blobs.ts';
import { copyOf, ShardCopier, type ShardCopies } from './shard-copier.ts';
import { type StateAtCut, stateAtCut } from './state-at-cut.ts';

const TOPICS_IN_MEMORY = 32;
const LIST_CONCURRENCY = 4;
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

class SnapshotAttempt {
  readonly #parts: SnapshotContext;
  readonly #copies: ShardCopies = new Map();
  readonly #copier: ShardCopier;
  readonly #saved: SavedTopic[] = [];
  #savedBytes = 0;
  readonly #progress = { shardsDone: 0, shards: 0, bytes: 0 };

  constructor(parts: SnapshotContext) {
    const progress = (bytes: number, shards: number): void => {
      this.#progress.bytes += bytes;
      this.#progress.shardsDone += shards;
      parts.progress?.({ ...this.#progress, newBytes: parts.blobs.newBytes });
    };
    this.#parts = parts;
    this.#copier = new ShardCopier(this.#copies, { ...parts, progress });
  }

  async run(): Promise<Omit<SnapshotManifest, 'name' | 'cluster' | 'server'>> {
    const { nodes, blobs } = this.#parts;
    const before = await readTopics(this.#parts);
    await this.#copier.prepare(before, new Map());
    const state = await stateAtCut(this.#parts, nodes, before, (rows) => blobs.putList(rows));
    const { takenAt, topics, rows } = state;
    this.#progress.shards = topics.reduce((sum, { shards }) => sum + shards, 0);
    await this.#copy(topics.filter(isCompacted), state);
    // a failure is harmless, since the request is repeated every second
    await nodes.pause({ compaction: false }).catch(() => {});
    await this.#copy(
      topics.filter((topic) => !isCompacted(topic)),
      state,
    );
    const pages = await blobs.putList(this.#saved.sort((a, b) => (a.name < b.name ? -1 : 1)));
    const bytes = this.#savedBytes;
    return { takenAt, topicCount: this.#saved.length, bytes, newBytes: blobs.newBytes, rows, topics: pages };
  }

  async #copy(all: readonly TopicAtCut[], { cut, takenAt }: StateAtCut): Promise<void> {
    for (let at = 0; at < all.length; at += TOPICS_IN_MEMORY) {
      const topics = all.slice(at, at + TOPICS_IN_MEMORY);
      await forEachConcurrently(topics, LIST_CONCURRENCY, this.#parts, (topic) => this.#loadEarlier(topic));
      await this.#copier.copy(topics, cut, takenAt);
      await forEachConcurrently(topics, LIST_CONCURRENCY, this.#parts, (topic) => this.#finish(topic));
    }
  }

  async #loadEarlier({ id }: TopicAtCut): Promise<void> {
    const topic = this.#parts.earlier.get(id);
    try {
      for (const [index, segments] of topic ? await this.#parts.folder.segments(topic) : [])
        Object.assign(copyOf(this.#copies, shardKey(id, index)), {
          unused: segments,
          cutStart: topic?.shards[index]?.logStart,
        });
    } catch (error) {
      if (!isDamage(error)) throw error;
    }
  }

  async #finish(topic: TopicAtCut): Promise<void> {
    const { name, id, overrides, settings, stored } = topic;
    const keys = indexesOf(topic).map((index) => shardKey(id, index));
    const copies = keys.map((key) => copyOf(this.#copies, key));
    for (const key of keys) this.#copies.delete(key);
    if (copies.some(({ problem }) => problem !== undefined)) return; // the topic was deleted meanwhile
    const all = copies.flatMap((copy) => copy.segments);
    const segments = await this.#parts.blobs.putList(all);
    for (const { chunks } of all) for (const { bytes } of chunks) this.#savedBytes += bytes;
    const shards = copies.map(({ bounds }) => bounds);
    this.#saved.push({ name, id, overrides, settings, shards, segments, ...stored });
  }
}
