/** Which cluster a restored one comes from, and which snapshot `--latest` and `--at` therefore mean. */
import { RobustError } from '../runtime/errors.ts';
import { allSnapshotsIn, around, foldersIn, isRefused, type ListedSnapshot, onlyFolder } from './catalog.ts';
import type { SnapshotFolder } from './folder.ts';
import type { Origin, SnapshotManifest } from './format.ts';

const MAX_REPLACED = 16;
/** Any readable snapshot of a cluster has its origin. */
const MAX_READ = 100;

export interface ChosenSnapshot {
  readonly folder: SnapshotFolder;
  readonly manifest: SnapshotManifest;
}

/**
 * A takeover also replaces the other clusters that have continued from the same one, as after a regretted restore.
 * @returns with `gaps`, how many restores may have skipped ids since the snapshot, including this one
 */
export async function nextOrigin(
  { folder, manifest }: ChosenSnapshot,
  takesOver: boolean,
): Promise<Required<Origin> & { readonly gaps: number }> {
  const { cluster, takenAt } = manifest;
  const { root = cluster, isDrill = false, replaces = [] } = manifest.origin ?? {};
  if (!takesOver) return { root, isDrill: true, replaces: [], since: takenAt, gaps: 1 };
  const line = [...replaces, cluster];
  const others = new Map<string, number>();
  const folders = (await foldersIn(folder.store)).filter((one) => !line.includes(one.cluster));
  // another team's folder may be closed to these credentials
  const read = (one: SnapshotFolder): Promise<ListedSnapshot[]> =>
    allSnapshotsIn([one], around(Infinity, MAX_READ)).catch((error: unknown) =>
      isRefused(error) ? [] : Promise.reject(error),
    );
  for (const { manifest: other } of (await Promise.all(folders.map(read))).flat()) {
    if (other instanceof RobustError || !other.origin?.replaces.some((one) => line.includes(one))) continue;
    others.set(other.cluster, other.origin.since ?? takenAt);
  }
  const all = [...line, ...others.keys()].slice(-MAX_REPLACED);
  return { root, isDrill, replaces: all, since: Math.min(takenAt, ...others.values()), gaps: 1 + others.size };
}

/**
 * The newest readable snapshot up to a time. If a drill or a replaced cluster took it, only the user knows which
 * cluster is production. A node that has lost its disk does not count while it is empty.
 * @param listed oldest first
 * @throws INVALID_ARGUMENT
 */
export function newestSnapshot(listed: readonly ListedSnapshot[], until: number): ChosenSnapshot | undefined {
  const read = listed.flatMap(({ folder, manifest }) => (manifest instanceof RobustError ? [] : { folder, manifest }));
  const isShared = listed.some(({ folder }) => folder !== listed[0]?.folder);
  const all = read.filter(({ manifest }) => !(isShared && manifest.isBlank));
  // its clock was ahead
  const isMisdated = ({ folder, manifest: { scheduled = Infinity } }: ChosenSnapshot, at: number): boolean =>
    all.slice(0, at).some((other) => other.folder === folder && (other.manifest.scheduled ?? 0) > scheduled);
  const newest = all.findLast((one, at) => one.manifest.takenAt <= until && !isMisdated(one, at));
  const roots = new Set(all.map(({ manifest }) => manifest.origin?.root ?? manifest.cluster));
  const isReplaced = all.some(
    ({ manifest: { origin, takenAt } }) =>
      newest && takenAt <= until && origin?.replaces.includes(newest.folder.cluster),
  );
  if (roots.size > 1 || isReplaced || newest?.manifest.origin?.isDrill)
    onlyFolder([...new Set(all.map(({ folder }) => folder))]);
  return newest;
}
