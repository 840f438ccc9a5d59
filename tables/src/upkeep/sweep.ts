/** Deletes the files of expired snapshots, and the orphans of failed commits. */
import { dayOf } from '../days.ts';
import { metadataPath, pathWithRole, type TableFolder, versionOf } from '../folder.ts';
import { decodeManifest } from '../iceberg/manifest.ts';
import { decodeManifestList, type Manifest } from '../iceberg/manifest-list.ts';
import type { Horizon } from '../table-row.ts';

/** Each day takes a listing, so most sweeps cover only the newest days. */
const RECENT_DAYS = 8;

/**
 * A file that was written for the horizon's version or an earlier one, and that the horizon does not use, is in no
 * later snapshot either. This holds at any time and on any node, so a sweep needs no lock.
 * @param history the history file of the horizon's version or of any later one
 */
export async function sweep(
  folder: TableFolder,
  horizon: Horizon,
  extent: 'recent' | 'all',
  history: string | undefined,
): Promise<void> {
  const changes = pathWithRole(horizon.list, 'changes');
  const list = (await folder.find(changes)) === undefined ? horizon.list : changes;
  const manifests = decodeManifestList(await folder.get(list), list);
  const deleteExcept = (within: string, used: ReadonlySet<string>): Promise<void> =>
    folder.deleteWhere(within, (path) => !used.has(path) && (versionOf(path) ?? Infinity) <= horizon.version);
  const metadata = [horizon.list, changes, metadataPath(horizon.version), ...manifests.map(({ path }) => path)];
  if (history !== undefined) metadata.push(history);
  await deleteExcept('metadata/', new Set(metadata));

  const unread = new Set<Manifest>(manifests);
  const usedByDay = new Map<number, Set<string>>();
  for (const name of (await folder.days()).slice(extent === 'all' ? 0 : -RECENT_DAYS)) {
    const day = dayOf(Date.parse(name));
    for (const manifest of [...unread].filter(({ days }) => days[0] <= day && day <= days[1])) {
      unread.delete(manifest);
      for (const file of decodeManifest(await folder.get(manifest.path), manifest.path))
        usedByDay.set(file.day, (usedByDay.get(file.day) ?? new Set<string>()).add(file.path));
    }
    await deleteExcept(`data/${name}/`, usedByDay.get(day) ?? new Set());
    usedByDay.delete(day);
  }
}

/** Deletes a dropped table. The mark goes last, so that a crash does not leave files without an owner. */
export async function deleteTableFiles(folder: TableFolder): Promise<void> {
  if (!(await folder.isMarked())) return;
  await folder.deleteWhere('metadata/', () => true);
  for (const name of await folder.days()) await folder.deleteWhere(`data/${name}/`, () => true);
  await folder.deleteMark();
}
