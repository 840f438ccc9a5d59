/**
 * Continues a table whose row comes from a cluster's snapshot. The old cluster may since have merged and swept the
 * files that the row names, so this starts from the newest version in the folder, and removes the rows beyond the saved
 * positions. The next copy adds those again that the restored log has.
 */
import { countsAfterRewind } from './accounting.ts';
import type { TableContext } from './context.ts';
import type { Draft } from './draft.ts';
import { metadataPath, type TableFolder } from './folder.ts';
import type { DataFile } from './iceberg/manifest.ts';
import { currentStateOf } from './iceberg/metadata.ts';
import { reopenFolder, TOMBSTONE_VERSION } from './superseded.ts';
import type { TableRow } from './table-row.ts';

/** The base of the draft for {@link rewind}. @throws TABLE_DAMAGED */
export async function newestInFolder(folder: TableFolder, saved: TableRow): Promise<TableRow> {
  await folder.checkMark();
  const newest = await newestVersion(folder);
  return {
    ...saved,
    ...(newest >= saved.version && currentStateOf(await folder.get(metadataPath(newest)))),
    // the old cluster may have committed one more. If it returns, it must find the folder ahead, and leave it alone
    version: Math.max(newest, saved.version) + 1,
    // as after a move, the history begins anew
    location: '',
    history: undefined,
    horizon: undefined,
    rewind: undefined,
  };
}

export async function newestVersion(folder: TableFolder): Promise<number> {
  return (await versionsIn(folder, /^v(\d+)\.metadata\.json$/)).reduce((a, b) => Math.max(a, b), 0);
}

/** @returns the row to commit */
export async function rewind(context: TableContext, draft: Draft, saved: TableRow): Promise<TableRow> {
  const { folder } = draft;
  if (!saved.isSuperseded) await reopenFolder(folder);
  let ends = saved.rewind?.keepBelow?.map((offset, shard) => Math.max(offset, saved.next[shard] ?? 0));
  if (ends === undefined) return await draft.finish('replace');
  // if another restore has continued the table since, the two logs agree only up to where that one rewound it
  for (const version of await versionsIn(folder, /^rewind-(\d+)\.json$/)) {
    if (version <= saved.version) continue;
    const shared: number[] = JSON.parse(`${await folder.get(rewindPath(version))}`);
    ends = ends.map((end, shard) => Math.min(end, shared[shard] ?? 0));
  }
  const trustedVersion = ends.some((end, shard) => end < (saved.next[shard] ?? 0)) ? 0 : saved.version;
  for (const manifest of draft.manifests) {
    const kept: DataFile[] = [];
    for (const file of await draft.take(manifest))
      kept.push(...(file.version <= trustedVersion ? [file] : await truncate(context, draft, file, ends)));
    await draft.add(kept);
  }
  const row = await draft.finish('replace');
  await folder.put(rewindPath(row.version), Buffer.from(JSON.stringify(ends)));
  const removedRows = draft.base.totals.rows - row.totals.rows;
  context.logger.info({ topic: row.topic, removedRows }, 'rewinding the table to the restored snapshot');
  return { ...row, ...countsAfterRewind(saved, ends, row.totals.rows) };
}

async function versionsIn(folder: TableFolder, pattern: RegExp): Promise<number[]> {
  const versions = (await folder.list('metadata/')).map((name) => Number(pattern.exec(name)?.[1]));
  return versions.filter((version) => version < TOMBSTONE_VERSION);
}

function rewindPath(version: number): string {
  return `metadata/rewind-${version}.json`;
}

async function truncate(
  { encoder, slots }: TableContext,
  draft: Draft,
  file: DataFile,
  ends: readonly number[],
): Promise<DataFile[]> {
  const { shards, offsets } = file;
  const own = ends.slice(shards[0], shards[1] + 1);
  if (own.every((end) => end <= offsets[0])) return [];
  if (shards[1] < ends.length && own.every((end) => end > offsets[1])) return [file];
  return await slots.run('chunk', draft.base.store, async () => {
    const rest = await encoder.truncate(await draft.folder.get(file.path), draft.columns, ends);
    return rest === undefined ? [] : [rest.stats.rows === file.rows ? file : await draft.putData(rest)];
  });
}
