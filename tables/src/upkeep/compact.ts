/** Merges a table's small files and manifests. Full manifests are left alone, so the work does not grow with age. */
import { TABLE_FAN_IN, TABLE_MAX_OPEN_MANIFESTS } from '@robustmq/core/internal/settings';
import type { TableContext } from '../context.ts';
import { dayOf } from '../days.ts';
import { type Draft, FILES_PER_MANIFEST, sumOf } from '../draft.ts';
import { mapRequests } from '../folder.ts';
import type { DataFile } from '../iceberg/manifest.ts';
import type { Manifest } from '../iceberg/manifest-list.ts';
import type { TableRow } from '../table-row.ts';

/** All files below this size count as similar. */
const TINY_BYTES = 32 * 1024;
const MAX_FILES_PER_MERGE = 64;
/** New records wait during a compaction, so it starts no more merges after this long. */
export const MAX_MERGE_MS = 2000;

export function hasManyManifests(draft: Draft): boolean {
  return draft.manifests.filter(isOpen).length >= TABLE_MAX_OPEN_MANIFESTS;
}

/** @returns the row to commit */
export async function compact(context: TableContext, draft: Draft): Promise<TableRow> {
  const { clock, chunkBytes } = context;
  const today = dayOf(clock.wall());
  const files = new Set<DataFile>();
  for (const manifest of draft.manifests.filter(isOpen)) for (const file of await draft.take(manifest)) files.add(file);
  // once a day, the remaining small files of past days are merged regardless of their sizes
  const isClosed = (day: number): boolean => day < today && draft.base.compactedDay !== today;
  const merges = planMerges([...files], isClosed, chunkBytes);
  const until = clock.monotonic() + MAX_MERGE_MS;
  while (merges.length > 0 && clock.monotonic() < until) {
    const inputs = merges.pop() ?? [];
    files.add(await merge(context, draft, inputs));
    for (const input of inputs) files.delete(input);
  }
  const byDay = [...files].sort((a, b) => a.day - b.day || a.version - b.version);
  // the newest small files get a manifest that is never full, so that later compactions see them
  const mergeable = new Set(byDay.filter((file) => isSmall(file, chunkBytes)).slice(-FILES_PER_MANIFEST / 2));
  await draft.add(byDay.filter((file) => !mergeable.has(file)));
  await draft.add([...mergeable]);
  const row = await draft.finish('replace');
  return merges.length > 0 ? row : { ...row, isCompactionDue: false, compactedDay: today };
}

function isOpen({ files }: Manifest): boolean {
  return files < FILES_PER_MANIFEST;
}

function isSmall({ bytes }: DataFile, chunkBytes: number): boolean {
  return bytes < chunkBytes / TABLE_FAN_IN;
}

export function planMerges(
  all: readonly DataFile[],
  isClosed: (day: number) => boolean,
  maxBytes: number,
): DataFile[][] {
  const small = all.filter((file) => isSmall(file, maxBytes));
  const classes = Map.groupBy(small, ({ day, bytes }) => (isClosed(day) ? day : `${day} ${sizeClassOf(bytes)}`));
  return [...classes.values()]
    .filter((files) => files.length >= TABLE_FAN_IN || files.some(({ day }) => isClosed(day)))
    .flatMap((files) => splitBySize(files, maxBytes))
    .filter((files) => files.length > 1);
}

function sizeClassOf(bytes: number): number {
  return Math.max(0, Math.ceil(Math.log(bytes / TINY_BYTES) / Math.log(TABLE_FAN_IN)));
}

function splitBySize(files: readonly DataFile[], maxBytes: number): DataFile[][] {
  const groups: DataFile[][] = [];
  let freeBytes = 0;
  for (const file of files.toSorted((a, b) => a.timestamps[0] - b.timestamps[0])) {
    if (file.bytes > freeBytes || groups.at(-1)?.length === MAX_FILES_PER_MERGE) {
      groups.push([]);
      freeBytes = maxBytes;
    }
    groups.at(-1)?.push(file);
    freeBytes -= file.bytes;
  }
  return groups;
}

export function merge({ encoder, slots }: TableContext, draft: Draft, inputs: readonly DataFile[]): Promise<DataFile> {
  return slots.run('chunk', draft.base.store, async () => {
    const contents = await mapRequests(inputs, ({ path }) => draft.folder.get(path));
    const merged = await encoder.merge(contents, draft.columns);
    const rows = sumOf(inputs, 'rows');
    if (merged.stats.rows !== rows) throw new Error(`merging files with ${rows} rows gave ${merged.stats.rows} rows`);
    return await draft.putData(merged);
  });
}
