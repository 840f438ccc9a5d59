/**
 * Updates manifest entries. The data files stay as they are.
 * - An entry without value and null counts gets them.
 * - A file from before the last change of columns is removed and added again. ClickHouse reads a file with the schema
 *   of the snapshot that added it, and cannot filter by `data.FIELD` unless that is the current one.
 */
import type { TableContext } from '../context.ts';
import type { Draft } from '../draft.ts';
import { withCounts } from '../stored/missing-counts.ts';
import type { TableHead, TableRow } from '../table-row.ts';

/** New records wait during a step, so it ends at either limit. */
const MAX_STEP_MS = 2000;
const MAX_FILES_PER_STEP = 100;

export function mayNeedRefresh({ version, countedVersion = 0 }: TableHead): boolean {
  return countedVersion !== version;
}

/** True if the draft has new columns, and the table has files with the earlier ones. */
export function outdatesFiles({ base, columns }: Draft): boolean {
  return columns.schema['schema-id'] !== base.columns.schema['schema-id'] && base.totals.files > 0;
}

/**
 * Changes the columns and adds the older files again, so that no reader sees one without the other. It drops the
 * draft's new rows, because streams skip a `replace`, and would read the older files twice in an `append`.
 */
export async function changeColumns(draft: Draft): Promise<TableRow> {
  await draft.discard();
  for (const manifest of draft.manifests) await draft.addAgain(manifest);
  return await draft.finish('replace');
}

/** Takes one step. @returns the row to commit */
export async function refreshEntries(context: TableContext, draft: Draft): Promise<TableRow> {
  const { clock, slots } = context;
  const { base } = draft;
  const manifests = draft.manifests.filter((manifest) => draft.isOutdated(manifest));
  if (manifests.length === 0) return { ...base, countedVersion: base.version };
  const until = clock.monotonic() + MAX_STEP_MS;
  let updated = 0;
  const canContinue = (): boolean => updated === 0 || (updated < MAX_FILES_PER_STEP && clock.monotonic() < until);
  for (const manifest of manifests) {
    if (!canContinue()) break;
    const files = await draft.take(manifest);
    for (const [at, file] of files.entries()) {
      if (file.counts !== undefined || !canContinue()) continue;
      files[at] = await slots.run('chunk', base.store, () => withCounts(context, draft, file));
      updated++;
    }
    const renewed = files.map((file) => draft.withCurrentSchema(file));
    updated += renewed.filter((file, at) => file !== files[at]).length;
    await draft.add(renewed);
  }
  return await draft.finish('replace');
}
