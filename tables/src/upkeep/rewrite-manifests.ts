/** Changes that rewrite manifests and no data. Each returns the row to commit. */
import type { Draft } from '../draft.ts';
import type { TableRow } from '../table-row.ts';

export async function dropDaysBefore(draft: Draft, firstKeptDay: number): Promise<TableRow> {
  for (const manifest of draft.manifests.filter(({ days }) => days[0] < firstKeptDay))
    await draft.add((await draft.take(manifest)).filter(({ day }) => day >= firstKeptDay));
  return await draft.finish('delete');
}

/** Manifests contain absolute paths, so a table whose folder was moved needs new ones. */
export async function relocate(draft: Draft): Promise<TableRow> {
  for (const manifest of draft.manifests) await draft.add(await draft.take(manifest));
  return await draft.finish('replace');
}
