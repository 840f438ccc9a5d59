import type { TableContext } from '../context.ts';
import type { Draft } from '../draft.ts';
import { encodeCounts } from '../iceberg/counts.ts';
import type { DataFile } from '../iceberg/manifest.ts';

/**
 * Adds value and null counts to an entry that a633bc55 wrote. Its file's footer lacks the null counts of strings and
 * bytes, which a merge computes.
 */
export async function withCounts({ encoder }: TableContext, draft: Draft, file: DataFile): Promise<DataFile> {
  const { counts } = await encoder.merge([await draft.folder.get(file.path)], draft.columns);
  return { ...file, counts: encodeCounts(counts) };
}
