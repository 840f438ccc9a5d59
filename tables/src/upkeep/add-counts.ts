/** Adds value and null counts to the manifests that a633bc55 wrote. The data files stay as they are. */
import type { TableContext } from '../context.ts';
import type { Draft } from '../draft.ts';
import { isCounted } from '../folder.ts';
import { encodeCounts } from '../iceberg/counts.ts';
import type { DataFile } from '../iceberg/manifest.ts';
import type { TableHead, TableRow } from '../table-row.ts';

/** New records wait during a step, so it ends at either limit. */
const MAX_STEP_MS = 2000;
const MAX_FILES_PER_STEP = 100;

export function mayLackCounts({ version, countedVersion = 0 }: TableHead): boolean {
  return countedVersion !== version;
}

/** Takes one step. @returns the row to commit */
export async function addCounts(context: TableContext, draft: Draft): Promise<TableRow> {
  const { clock, slots } = context;
  const { base } = draft;
  const manifests = draft.manifests.filter(({ path }) => !isCounted(path));
  if (manifests.length === 0) return { ...base, countedVersion: base.version };
  const until = clock.monotonic() + MAX_STEP_MS;
  let counted = 0;
  const canContinue = (): boolean => counted === 0 || (counted < MAX_FILES_PER_STEP && clock.monotonic() < until);
  for (const manifest of manifests) {
    if (!canContinue()) break;
    const files = await draft.take(manifest);
    for (const [at, file] of files.entries()) {
      if (file.counts !== undefined || !canContinue()) continue;
      files[at] = await slots.run('chunk', base.store, () => withCounts(context, draft, file));
      counted++;
    }
    await draft.add(files);
  }
  return await draft.finish('replace');
}

/** The old footers lack the null counts of strings and bytes, which a merge computes. */
async function withCounts({ encoder }: TableContext, draft: Draft, file: DataFile): Promise<DataFile> {
  const { counts } = await encoder.merge([await draft.folder.get(file.path)], draft.columns);
  return { ...file, counts: encodeCounts(counts) };
}
