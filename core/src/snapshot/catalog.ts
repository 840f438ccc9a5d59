/** Lists the snapshots in a store, across all clusters that use it. */
import type { BlobStore } from '../engine.ts';
import { isStorageError, RobustError, StorageError } from '../errors.ts';
import { SnapshotFolder, unknownSnapshot } from './folder.ts';
import type { SnapshotManifest } from './format.ts';

export interface ListedSnapshot {
  readonly folder: SnapshotFolder;
  readonly name: string;
  /** The manifest, or the error from reading it. */
  readonly manifest: SnapshotManifest | RobustError;
}

const CLUSTER_ID_PATTERN = /^[0-9a-f-]{36}$/;

/** The folder of one cluster, or those of all clusters. */
export async function foldersIn(store: BlobStore, cluster?: string): Promise<SnapshotFolder[]> {
  const names = (await store.list('')).filter((name) => CLUSTER_ID_PATTERN.test(name) && name === (cluster ?? name));
  return names.map((name) => new SnapshotFolder(store, name));
}

/** Oldest first; those whose manifest is unreadable come before all others. */
export function snapshotsIn(folders: readonly SnapshotFolder[]): Promise<ListedSnapshot[]> {
  return list(folders, isUnreadable);
}

/** Like {@link snapshotsIn}, but also lists a manifest that the store refuses to read, such as a frozen one. */
export function allSnapshotsIn(folders: readonly SnapshotFolder[]): Promise<ListedSnapshot[]> {
  return list(folders, (error): error is RobustError => isUnreadable(error) || isRefused(error));
}

/** The store works, but does not give access to this file or folder. */
export function isRefused(error: unknown): boolean {
  return isStorageError(error, 'IO_ERROR', 'STORE_DENIED', 'STORE_MISCONFIGURED');
}

async function list(
  folders: readonly SnapshotFolder[],
  isListed: (error: unknown) => error is RobustError,
): Promise<ListedSnapshot[]> {
  const found: ListedSnapshot[] = [];
  for (const folder of folders)
    for (const name of await folder.names())
      try {
        found.push({ folder, name, manifest: await folder.peekManifest(name) });
      } catch (error) {
        if (isListed(error)) found.push({ folder, name, manifest: error });
        // SNAPSHOT_UNKNOWN means that it was deleted meanwhile
        else if (!(error instanceof RobustError && error.code === 'SNAPSHOT_UNKNOWN')) throw error;
      }
  const timeOf = ({ manifest }: ListedSnapshot): number => (manifest instanceof RobustError ? 0 : manifest.takenAt);
  return found.sort((a, b) => timeOf(a) - timeOf(b));
}

/** The folder that has the snapshot. @throws SNAPSHOT_UNKNOWN, INVALID_ARGUMENT */
export async function folderOf(store: BlobStore, name: string, cluster?: string): Promise<SnapshotFolder> {
  const matching: SnapshotFolder[] = [];
  for (const folder of await foldersIn(store, cluster))
    if ((await folder.names()).includes(name)) matching.push(folder);
  const found = onlyFolder(matching);
  if (found === undefined) throw unknownSnapshot(store, name);
  return found;
}

/** @throws INVALID_ARGUMENT */
export function onlyFolder(folders: readonly SnapshotFolder[]): SnapshotFolder | undefined {
  if (folders.length < 2) return folders[0];
  throw new StorageError('INVALID_ARGUMENT', `ambiguous: the store has snapshots of ${folders.length} clusters`, {
    hint: `Name one with --cluster: ${folders.map(({ cluster }) => cluster).join(', ')}`,
  });
}

/** True if the snapshot itself is at fault, rather than access to the store. */
export function isUnreadable(error: unknown): error is RobustError {
  return error instanceof RobustError && (error.code === 'SNAPSHOT_DAMAGED' || error.code === 'FORMAT_TOO_NEW');
}
