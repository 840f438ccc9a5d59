/** Verifies a snapshot by reading every byte of it. */
import { errorMessage } from '../runtime/error-message.ts';
import { isUnreadable } from './catalog.ts';
import { isDamage } from './damage-marks.ts';
import type { SnapshotFolder } from './folder.ts';
import type { SnapshotManifest } from './format.ts';

export interface Damage {
  /** The damaged part, such as `orders/0, offsets 10 to 20`. */
  readonly what: string;
  readonly problem: string;
}

/**
 * `progress` is called with the bytes of records read so far.
 * @throws if the store does not answer, or if read errors are all that it finds: they may say nothing about the files
 */
export async function verifySnapshot(
  folder: SnapshotFolder,
  manifest: SnapshotManifest,
  progress: (bytes: number) => void = () => {},
): Promise<Damage[]> {
  const found: Damage[] = [];
  const readErrors: unknown[] = [];
  const check = async (what: string, read: () => Promise<unknown>): Promise<void> => {
    try {
      await read();
    } catch (error) {
      if (isUnreadable(error)) found.push({ what, problem: error.message });
      // reading on marks the other damaged files too
      else if (isDamage(error)) {
        readErrors.push(error);
        found.push({ what, problem: `could not be read: ${errorMessage(error)}` });
      } else throw error;
    }
  };
  for (const page of manifest.rows) await check('metadata', () => folder.blob(page));
  let bytes = 0;
  await check('the list of topics', async () => {
    for await (const topic of folder.topics(manifest))
      await check(topic.name, async () => {
        for (const { shard, base, chunks } of [...(await folder.segments(topic)).values()].flat())
          for (const [at, chunk] of chunks.entries()) {
            const offsets = `offsets ${chunks[at - 1]?.end ?? base} to ${chunk.end - 1}`;
            await check(`${topic.name}/${shard}, ${offsets}`, () => folder.blob(chunk));
            bytes += chunk.bytes;
            progress(bytes);
          }
      });
  });
  if (found.length > 0 && found.length === readErrors.length) throw readErrors[0];
  return found;
}

/** Whether later snapshots will know of the damage that was found through this folder. */
export function isDamageRecorded(folder: SnapshotFolder): boolean {
  const { marks } = folder;
  return marks.found.size > 0 && !marks.hasFailed;
}
