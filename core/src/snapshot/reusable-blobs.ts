import type { Clock, Random } from '../runtime/world.ts';
import { markedFiles } from './damage-marks.ts';
import { type SnapshotFolder, sha256Of } from './folder.ts';
import { MAX_BLOB_BYTES } from './format.ts';
import { forEachConcurrently } from './jobs.ts';

const SAMPLE_SHARE = 1 / 16;
const MIN_SAMPLE = 32;
const READ_CONCURRENCY = 4;
const BLOB_NAME = /^[0-9a-f]{64}$/;

/**
 * The hashes of the blobs that a manual snapshot may reuse. Verifies the marked ones and a sample of the others, and
 * all of them if the sample has damage or their folder is marked.
 */
export async function reusableBlobs(
  folder: SnapshotFolder,
  world: { readonly clock: Clock; readonly random: Random; readonly signal: AbortSignal },
): Promise<Set<string>> {
  const isBlob = (name: string): boolean => BLOB_NAME.test(name);
  const marks = markedFiles(await folder.store.list(folder.path('manifests')));
  const marked = new Set(marks.filter(isBlob));
  const reusable = new Set((await folder.store.list(folder.path('data'))).filter(isBlob));
  const names = [...reusable].filter((name) => !marked.has(name));
  const verify = async (name: string): Promise<void> => {
    if (reusable.has(name) && (await isBlobDamaged(folder, name))) {
      reusable.delete(name);
      if (!marked.has(name)) await folder.marks.add(name);
    }
    // a mark that stays costs only a read
    else if (marked.has(name)) await folder.marks.remove(name).catch(() => {});
  };
  const first = Math.floor(world.random.next() * names.length);
  const rest = [...names.slice(first), ...names.slice(0, first)];
  const sample = rest.splice(0, Math.max(MIN_SAMPLE, Math.ceil(SAMPLE_SHARE * names.length)));
  await forEachConcurrently([...marked, ...sample], READ_CONCURRENCY, world, verify);
  if (marks.includes('data') || sample.some((name) => !reusable.has(name)))
    await forEachConcurrently(rest, READ_CONCURRENCY, world, verify);
  if (marks.includes('data') && !folder.marks.hasFailed) await folder.marks.remove('data').catch(() => {});
  return reusable;
}

export async function isBlobDamaged(folder: SnapshotFolder, name: string): Promise<boolean> {
  // a failed read counts against its file, unless the whole store is down
  const checkStore = async (): Promise<undefined> => void (await folder.names());
  const bytes = await folder.store.get(folder.path('data', name), MAX_BLOB_BYTES).catch(checkStore);
  return bytes === undefined || (await sha256Of(bytes)) !== name;
}
