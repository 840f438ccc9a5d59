/** What the snapshots after the restored one show of each shard. The gap then has to cover only the time since. */
import { highestPeak } from '../chain/peak.ts';
import { RobustError } from '../runtime/errors.ts';
import { allSnapshotsIn, around, foldersIn, isRefused, isUnreadable } from './catalog.ts';
import { shardKey } from './cut.ts';
import { SnapshotFolder } from './folder.ts';
import type { SnapshotManifest } from './format.ts';
import type { ChosenSnapshot } from './origin.ts';

/** Of each cluster's scheduled snapshots. */
const MAX_READ = 5;

export interface LastSeen {
  readonly end: number;
  readonly peak: number | undefined;
  /** The wall time after which a cluster may have appended more. */
  readonly at: number;
}

/**
 * Reads the newest snapshot of the restored cluster, and of each one that shares its history.
 * @returns by {@link shardKey}, for the shards of the restored snapshot
 */
export async function lastSeenShards(chosen: ChosenSnapshot, now: number): Promise<Map<string, LastSeen>> {
  const own = await shardsIn(chosen.folder, chosen.manifest);
  const others: Map<string, LastSeen>[] = [];
  for (const folder of await foldersIn(chosen.folder.store)) {
    const newest = await newestAfter(chosen.manifest, folder, now);
    if (folder.cluster !== chosen.folder.cluster) others.push(newest);
    else merge(own, newest, Math.max);
  }
  // each cluster may have continued after its own last snapshot
  for (const other of others) merge(own, other, Math.min);
  return own;
}

async function shardsIn(folder: SnapshotFolder, manifest: SnapshotManifest): Promise<Map<string, LastSeen>> {
  const shards = new Map<string, LastSeen>();
  for await (const topic of folder.topics(manifest))
    for (const [index, { end, peak, staleSince }] of topic.shards.entries())
      shards.set(shardKey(topic.id, index), { end, peak, at: staleSince ?? manifest.takenAt });
  return shards;
}

async function newestAfter(
  restored: SnapshotManifest,
  folder: SnapshotFolder,
  now: number,
): Promise<Map<string, LastSeen>> {
  // the folder may be another cluster's, so damage leaves no mark
  const reader = new SnapshotFolder(folder.store, folder.cluster);
  reader.marks.hasFailed = true;
  const listed = await allSnapshotsIn([reader], around(now, MAX_READ)).catch(unlessUnusable);
  for (const { manifest } of listed?.toReversed() ?? []) {
    if (manifest instanceof RobustError || manifest.takenAt <= restored.takenAt || manifest.takenAt > now) continue;
    const shards = rootOf(manifest) === rootOf(restored) && (await shardsIn(reader, manifest).catch(unlessUnusable));
    if (shards) return shards;
  }
  return new Map();
}

function merge(into: Map<string, LastSeen>, from: ReadonlyMap<string, LastSeen>, timeOf: typeof Math.max): void {
  for (const [key, { end, peak, at }] of into) {
    const later = from.get(key);
    if (later === undefined || later.at === 0) continue;
    into.set(key, { end: Math.max(end, later.end), peak: highestPeak(peak, later.peak), at: timeOf(at, later.at) });
  }
}

function rootOf({ origin, cluster }: SnapshotManifest): string {
  return origin?.root ?? cluster;
}

/** Without a later snapshot, the gap covers the time since an earlier one. */
function unlessUnusable(error: unknown): undefined {
  if (!isRefused(error) && !isUnreadable(error)) throw error;
  return undefined;
}
