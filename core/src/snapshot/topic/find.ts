/** Looks for topics in the snapshots of a running cluster, and of those that it has replaced. */
import { knownRetentions } from '../../chain/backed-up.ts';
import { readReferences } from '../../chain/references.ts';
import type { BlobStore } from '../../engine.ts';
import type { Meta } from '../../meta/port.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { RobustError } from '../../runtime/errors.ts';
import { deletingKey } from '../../topics/table.ts';
import { isUnreadable } from '../catalog.ts';
import { SnapshotFolder } from '../folder.ts';
import { type SavedTopic, SCHEDULED_NAME, type SnapshotManifest, timeOfName } from '../format.ts';
import { readOrigin } from '../origin-row.ts';

export interface SnapshotTopics {
  readonly folder: SnapshotFolder;
  readonly manifest: SnapshotManifest;
  readonly topics: readonly SavedTopic[];
}

export interface FoundTopic extends SnapshotTopics {
  readonly saved: SavedTopic;
}

export type SavedCounts = Readonly<Record<'records' | 'goneRecords', number>>;

/** More than `keep` leaves at any interval. A store that refuses deletions has more. */
const MAX_SEARCHED = 5000;

/** Yields the readable snapshots up to a time, newest first. It reads each one only when it is asked for. */
export async function* newestFirst(
  store: BlobStore,
  { meta, cluster }: { readonly meta: Meta; readonly cluster: string },
  until: number = Number.POSITIVE_INFINITY,
): AsyncGenerator<SnapshotTopics> {
  const listed: { folder: SnapshotFolder; name: string; takenAt: number }[] = [];
  for (const id of [cluster, ...((await readOrigin(meta))?.replaces ?? [])]) {
    const folder = new SnapshotFolder(store, id);
    for (const name of await folder.names()) {
      const takenAt = SCHEDULED_NAME.test(name) ? timeOfName(name) : (await folder.manifest(name).catch(skip))?.takenAt;
      if (takenAt !== undefined && takenAt <= until) listed.push({ folder, name, takenAt });
    }
  }
  for (const { folder, name } of listed.sort((a, b) => b.takenAt - a.takenAt).slice(0, MAX_SEARCHED)) {
    const manifest = await folder.manifest(name).catch(skip);
    const topics = manifest && (await Array.fromAsync(folder.topics(manifest)).catch(skip));
    if (manifest && topics) yield { folder, manifest, topics };
  }
}

/** In the newest snapshot up to a time that has such a topic. */
export async function findTopic(
  store: BlobStore,
  cluster: Parameters<typeof newestFirst>[1],
  isWanted: (saved: SavedTopic) => boolean,
  until?: number,
  limit: number = MAX_SEARCHED,
): Promise<FoundTopic | undefined> {
  let searched = 0;
  for await (const snapshot of newestFirst(store, cluster, until)) {
    const saved = snapshot.topics.find(isWanted);
    if (saved !== undefined) return { ...snapshot, saved };
    if (++searched >= limit) break;
  }
  return undefined;
}

/** The ids of the topics of which stores keep deleted records, or will once their deletion has got that far. */
export async function keptTopics(meta: Meta, now: number): Promise<Set<string>> {
  const ids = new Set<string>();
  for await (const { key } of rowsOf(meta, deletingKey(''))) {
    const id = key.slice(deletingKey('').length);
    if ((await knownRetentions(meta, id, now)).length > 0) ids.add(id);
  }
  for (const { reference: one } of await readReferences(meta)) if (one.kept && !one.isReleased) ids.add(one.topicId);
  return ids;
}

/** Counts the offsets that a restore may bring back, and those that were left to a store which keeps none of them. */
export async function countSaved(folder: SnapshotFolder, saved: SavedTopic, isKept: boolean): Promise<SavedCounts> {
  const counts = { records: 0, goneRecords: 0 };
  for (const [shard, segments] of (await folder.segments(saved).catch(skip)) ?? [])
    for (const one of segments.filter(({ lost }) => !lost))
      counts[one.archived && !isKept ? 'goneRecords' : 'records'] += Math.max(
        0,
        one.end - Math.max(one.base, saved.shards[shard]?.logStart ?? 0),
      );
  return counts;
}

/** By shard: a restore lacks records from here on, because it aborts the open transactions. */
export function stableEndsOf({ shards }: SavedTopic): number[] {
  return shards.map(({ end, openFrom = end }) => openFrom);
}

/** For a snapshot that is damaged, or was pruned meanwhile. */
function skip(error: unknown): undefined {
  if (!(error instanceof RobustError && error.code === 'SNAPSHOT_UNKNOWN') && !isUnreadable(error)) throw error;
}
