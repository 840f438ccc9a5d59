/**
 * Deletes snapshots: first their manifests, then the data that no other snapshot references. If interrupted, it leaves
 * data that the next run deletes.
 */
import { Pace } from '../async/pace.ts';
import type { Clock, Random } from '../world.ts';
import type { SnapshotFolder } from './folder.ts';
import { SNAPSHOT_NAME } from './format.ts';
import { withLock } from './lock.ts';

const DELETE_CONCURRENCY = 16;

export interface PruneOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly signal?: AbortSignal;
  readonly progress?: (done: number, of: number) => void;
}

/**
 * @returns the number of data files deleted.
 * @throws SNAPSHOT_BUSY; SNAPSHOT_DAMAGED if it cannot determine what another snapshot needs
 */
export function pruneSnapshots(
  folder: SnapshotFolder,
  names: readonly string[],
  options: PruneOptions,
): Promise<number> {
  const { store } = folder;
  return withLock(folder, 'prune', options, async (lock) => {
    for (const name of names) await store.delete(folder.path('manifests', name));
    const unused = new Set(await store.list(folder.path('data')));
    for (const name of await store.list(folder.path('manifests'))) {
      // the draft of a manifest that was never finished
      if (!SNAPSHOT_NAME.test(name)) await store.delete(folder.path('manifests', name));
      else if (!names.includes(name)) for await (const sha256 of blobsOf(folder, name)) unused.delete(sha256);
    }
    let done = 0;
    const remove = async (name: string): Promise<void> => {
      options.signal?.throwIfAborted();
      lock.check();
      await store.delete(folder.path('data', name));
      options.progress?.(++done, unused.size);
    };
    await new Pace(options.clock).map(unused, remove, DELETE_CONCURRENCY);
    return unused.size;
  });
}

async function* blobsOf(folder: SnapshotFolder, name: string): AsyncGenerator<string> {
  const manifest = await folder.manifest(name);
  for (const { sha256 } of [...manifest.rows, ...manifest.topics]) yield sha256;
  for await (const topic of folder.topics(manifest)) {
    const chunks = [...(await folder.segments(topic)).values()].flat().flatMap((segment) => segment.chunks);
    for (const { sha256 } of [...topic.segments, ...chunks]) yield sha256;
  }
}
