/** Finds the snapshots that have their own copy of a topic's records. */

import type { StoredRecord } from '../../batch/records.ts';
import { readReferences } from '../../chain/references.ts';
import type { BlobStore } from '../../engine.ts';
import type { Meta } from '../../meta/port.ts';
import { Pace } from '../../runtime/async/pace.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { RobustError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import { batchesIn, messagesIn } from '../../shard/readers/claims.ts';
import type { Topic, TopicOverrides } from '../../topic.ts';
import { originalOf } from '../../topics/restored-start.ts';
import { allSnapshotsIn, isRefused, isUnreadable } from '../catalog.ts';
import { SnapshotFolder } from '../folder.ts';
import type { Chunk, SavedTopic, SnapshotManifest } from '../format.ts';
import { isBeingTaken } from '../lock.ts';
import { readOrigin } from '../origin-row.ts';

const TAKEN_WITHIN_MS = 5000;
const POLL_MS = 50;

/** By name. Snapshots are oldest first. */
export interface Copies {
  readonly snapshots: readonly string[];
  readonly unreadableSnapshots: readonly string[];
  /** Existing topics that were restored from it. */
  readonly topics: readonly string[];
  /** Topics that may have had copies, and whose deleted segments a store keeps for snapshots. Those are not read. */
  readonly keptTopics: readonly string[];
}

export interface CopySearch {
  readonly meta: Meta;
  readonly cluster: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  topics(): Iterable<Topic>;
  /** Those of a snapshot's topics that may have copies of single records. They are read. */
  mayHaveCopies(all: readonly SavedTopic[]): readonly SavedTopic[];
  isCopy(record: StoredRecord): boolean;
}

/**
 * Covers every deleted topic with this name, and the topics that were restored from those.
 * @param store undefined if there is no location for snapshots
 * @throws SNAPSHOT_BUSY while a snapshot is being taken, since it may have read the topic
 */
export async function copiesOf(name: string, store: BlobStore | undefined, search: CopySearch): Promise<Copies> {
  const clusters = [search.cluster, ...((await readOrigin(search.meta))?.replaces ?? [])];
  const folders = store === undefined ? [] : clusters.map((cluster) => new SnapshotFolder(store, cluster));
  for (const folder of folders) await untilTaken(folder, search);
  const [snapshots, unreadableSnapshots, ids]: [string[], string[], Set<string>] = [[], [], new Set()];
  const isRestored = (topic: Pick<TopicOverrides, 'annotations'>): boolean => {
    const original = originalOf(topic);
    return original !== undefined && (original.name === name || ids.has(original.id));
  };
  /** By hash, since snapshots share most chunks. */
  const searched = new Map<string, boolean>();
  const withCopies = new Set<string>();
  const hasCopy = async (folder: SnapshotFolder, manifest: SnapshotManifest): Promise<boolean> => {
    const all = await Array.fromAsync(folder.topics(manifest));
    const found = all.filter((saved) => saved.name === name || isRestored(saved.overrides));
    const others = search.mayHaveCopies(all);
    for (const { id } of found) ids.add(id);
    for (const { id } of others) withCopies.add(id);
    for (const saved of found) if ((await chunksOf(folder, saved)).length > 0) return true;
    for (const saved of others)
      for (const chunk of await chunksOf(folder, saved)) {
        const hasOne = searched.get(chunk.sha256) ?? (await hasCopyIn(await folder.blob(chunk), search));
        searched.set(chunk.sha256, hasOne);
        if (hasOne) return true;
      }
    return false;
  };
  for (const { folder, name: snapshot, manifest } of await allSnapshotsIn(folders)) {
    search.signal.throwIfAborted();
    try {
      if (manifest instanceof RobustError) throw manifest;
      if (await hasCopy(folder, manifest)) snapshots.push(snapshot);
    } catch (error) {
      if (!isUnreadable(error) && !isRefused(error)) throw error;
      // it may have been pruned meanwhile
      if ((await folder.names()).includes(snapshot)) unreadableSnapshots.push(snapshot);
    }
  }
  const kept = (await readReferences(search.meta)).flatMap(({ reference: { topicId, kept, isReleased } }) =>
    kept !== undefined && !isReleased && withCopies.has(topicId) ? kept.name : [],
  );
  const topics = [...search.topics()].filter(isRestored).map((topic) => topic.name);
  return { snapshots, unreadableSnapshots, topics, keptTopics: [...new Set(kept)] };
}

async function chunksOf(folder: SnapshotFolder, saved: SavedTopic): Promise<Chunk[]> {
  return [...(await folder.segments(saved)).values()].flat().flatMap(({ chunks }) => chunks);
}

async function hasCopyIn(chunk: Uint8Array, { clock, signal, isCopy }: CopySearch): Promise<boolean> {
  signal.throwIfAborted();
  const pace = new Pace(clock);
  for (const batch of batchesIn(chunk)) {
    const records = await messagesIn(batch);
    if (records.some(isCopy)) return true;
    await pace.step(records.length);
  }
  return false;
}

async function untilTaken(folder: SnapshotFolder, search: CopySearch): Promise<void> {
  const { clock, signal } = search;
  const until = clock.monotonic() + TAKEN_WITHIN_MS;
  while (await isBeingTaken(folder, clock.wall())) {
    if (clock.monotonic() >= until) throw new RobustError('SNAPSHOT_BUSY', 'a snapshot is being taken');
    await sleep(search, POLL_MS);
    signal.throwIfAborted();
  }
}
