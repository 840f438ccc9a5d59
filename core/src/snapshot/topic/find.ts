/** Looks for topics in the snapshots of a running cluster, and of those that it has replaced. */
import type { Topic } from '../../adapter.ts';
import type { BlobStore } from '../../engine.ts';
import type { Meta } from '../../meta/port.ts';
import { collect } from '../../runtime/async/collect.ts';
import { RobustError } from '../../runtime/errors.ts';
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
    const topics = manifest && (await collect(folder.topics(manifest)).catch(skip));
    if (manifest && topics) yield { folder, manifest, topics };
  }
}

/**
 * With a time, it is the newest snapshot that has the name. Without one, a deleted topic is preferred to the one that
 * has taken its name, and the snapshot before a mistake to those that the mistake has left empty.
 * @returns also the last snapshot before an earlier mistake, if it has records that the chosen one lacks
 */
export async function chooseSnapshot(
  snapshots: AsyncIterable<SnapshotTopics>,
  name: string,
  at: number | undefined,
  live: Topic | undefined,
): Promise<{ found: FoundTopic; earlier: FoundTopic | undefined }> {
  const hasRecords = ({ shards }: SavedTopic): boolean => shards.some(({ logStart, end }) => end > logStart);
  const rank = ({ saved }: FoundTopic): number => 2 * +(saved.id !== live?.id) + +hasRecords(saved);
  const lacks = ({ saved }: FoundTopic, { id, shards }: SavedTopic): boolean =>
    id !== saved.id || shards.some(({ logStart }, shard) => logStart < (saved.shards[shard]?.logStart ?? 0));
  let [found, earlier]: (FoundTopic | undefined)[] = [];
  for await (const snapshot of snapshots) {
    const saved = snapshot.topics.find((one) => one.name === name);
    const next = saved && { ...snapshot, saved };
    if (next && (found === undefined || rank(next) > rank(found))) [found, earlier] = [next, undefined];
    else if (next && found?.manifest.spared?.includes(next.manifest.takenAt) && hasRecords(next.saved))
      earlier ??= lacks(found, next.saved) ? next : undefined;
    const isOldest = earlier !== undefined || snapshot.manifest.takenAt <= (found?.manifest.spared?.[0] ?? Infinity);
    if (found && (at !== undefined || (rank(found) === 3 && isOldest))) break;
  }
  if (found !== undefined) return { found, earlier };
  const when = at === undefined ? '' : ` up to ${new Date(at).toISOString()}`;
  throw new RobustError('SNAPSHOT_UNKNOWN', `no snapshot${when} has the topic ${name}`, {
    hint: 'Check the name. `robust-server snapshot ls` lists the snapshots',
  });
}

/** For a snapshot that is damaged, or was pruned meanwhile. */
function skip(error: unknown): undefined {
  if (!(error instanceof RobustError && error.code === 'SNAPSHOT_UNKNOWN') && !isUnreadable(error)) throw error;
}
