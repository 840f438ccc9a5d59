/** Looks for topics in the snapshots of a running cluster, and of those that it has replaced. */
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

/** For a snapshot that is damaged, or was pruned meanwhile. */
function skip(error: unknown): undefined {
  if (!(error instanceof RobustError && error.code === 'SNAPSHOT_UNKNOWN') && !isUnreadable(error)) throw error;
}
