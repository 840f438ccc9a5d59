/** Finds a cluster's folder in a store that it may share, for a takeover or a restore. */

import { type ArchiveReader, isStorageError, RobustError } from '@robustmq/core';
import {
  type ArchiveManifest,
  manifestNumbers,
  manifestToRestore,
  readManifest,
} from '@robustmq/core/internal/archive';

export interface Folder {
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
}

interface FolderSearch {
  readonly instance: string;
  open(folder: string): Promise<ArchiveReader>;
  isOwn(manifest: ArchiveManifest): boolean;
  /** Called before a folder is skipped because nothing readable names its cluster. */
  onUnidentified(folder: string, error: unknown): void;
}

/** @returns the own folder with the newest manifest. The caller closes its reader. */
export async function findOwnFolder(folders: readonly string[], search: FolderSearch): Promise<Folder | undefined> {
  let newest: { folder: string; manifest: ArchiveManifest } | undefined;
  for (const folder of folders) {
    const reader = await search.open(folder);
    const manifest = await manifestOf(reader, search.instance)
      .catch((error: unknown) => skipUnlessOwn(reader, error, search))
      .finally(() => reader.close());
    if (manifest && search.isOwn(manifest) && manifest.writtenAt > (newest?.manifest.writtenAt ?? 0))
      newest = { folder, manifest };
  }
  return newest && { reader: await search.open(newest.folder), manifest: newest.manifest };
}

export async function manifestOf(reader: ArchiveReader, instance: string): Promise<ArchiveManifest | undefined> {
  try {
    return await manifestToRestore(reader, instance);
  } catch (error) {
    if (error instanceof RobustError && error.code === 'ARCHIVE_EMPTY') return undefined;
    throw error;
  }
}

/** Rethrows the error of a folder's newest manifest if the folder is this cluster's, or if a retry may help. */
async function skipUnlessOwn(reader: ArchiveReader, error: unknown, search: FolderSearch): Promise<undefined> {
  throwIfTransient(error);
  let older: ArchiveManifest | undefined;
  // newest first, because a restore changes the cluster's id
  for (const number of (await manifestNumbers(reader).catch(throwIfTransient))?.reverse() ?? [])
    older ??= await readManifest(reader, number).catch(throwIfTransient);
  // write-ahead objects name their cluster too
  older ??= await manifestOf({ ...reader, manifests: async () => [] }, search.instance).catch(throwIfTransient);
  if (older === undefined) search.onUnidentified(reader.cluster, error);
  else if (search.isOwn(older)) throw error;
}

function throwIfTransient(error: unknown): undefined {
  if (!(error instanceof RobustError) || (isStorageError(error) && error.retryable)) throw error;
}
