/**
 * A kept table cannot leave its folder, because its files contain absolute paths. Once a new topic has its topic's
 * name, queries of the folder must fail, and the table is read through {@link KEPT_METADATA}.
 */
import type { StorageAdapter } from '@robustmq/core';
import type { TableContext } from './context.ts';
import { metadataPath, type TableFolder, VERSION_HINT } from './folder.ts';
import type { TableHead } from './table-row.ts';
import type { StoredTable } from './table-rows.ts';

export const KEPT_METADATA = 'metadata/kept.metadata.json';
export const TOMBSTONE_VERSION = 999_999_999;
/** Without a hint, some readers take the highest version in the folder. They find this file, which is no table. */
const TOMBSTONE = metadataPath(TOMBSTONE_VERSION);

/** What the row's `isSuperseded` should be. It stays set when the new topic is deleted too. */
export function supersededFlag(storage: StorageAdapter, head: TableHead): true | undefined {
  if (storage.topicById(head.topicId) !== undefined) return undefined;
  return storage.topic(head.topic) === undefined ? head.isSuperseded : true;
}

export async function updateSuperseded({ storage, rows }: TableContext, stored: StoredTable): Promise<StoredTable> {
  const { row, revision } = stored;
  const isSuperseded = supersededFlag(storage, row);
  if (isSuperseded === row.isSuperseded) return stored;
  // another node may have closed the folder before this one has learned of the deletion
  if (isSuperseded === undefined && (await storage.isDeleted(row.topicId))) return stored;
  return await rows.write({ ...row, isSuperseded }, revision);
}

export async function closeFolder(folder: TableFolder, version: number, metadata: Uint8Array): Promise<void> {
  const error = 'This is the table of a deleted topic. Find the current one with `robust-server table describe`';
  await folder.put(KEPT_METADATA, metadata);
  await folder.put(TOMBSTONE, Buffer.from(JSON.stringify({ error, keptVersion: version })));
  await folder.delete([VERSION_HINT]);
}

/** The version that the hint of a closed folder would name. Undefined if the folder is not closed. */
export async function closedVersion(folder: TableFolder): Promise<number | undefined> {
  const tombstone = await folder.find(TOMBSTONE);
  return tombstone && Number(/"keptVersion":(\d+)/.exec(`${tombstone}`)?.[1]);
}

/** For a table whose topic exists again, as after the restore of a backup. */
export async function reopenFolder(folder: TableFolder): Promise<void> {
  await folder.delete([KEPT_METADATA]);
  await folder.delete([TOMBSTONE]);
}
