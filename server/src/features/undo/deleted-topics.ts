/** Lists the topics that only snapshots have. */
import { TEMPORARY_ANNOTATION } from '@robustmq/broker-common/internal/topics';
import { isInternal } from '@robustmq/core/internal/settings';
import {
  chooseSnapshot,
  countSaved,
  keptTopics,
  newestFirst,
  type SavedCounts,
  type SnapshotTopics,
} from '@robustmq/core/internal/snapshot';
import { hasAllOf, originalOf } from '@robustmq/core/internal/topics';
import type { AdminContext } from '../../admin/context.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';

export interface DeletedTopicJson extends SavedCounts {
  readonly name: string;
  /** The time of the snapshot that a restore should take. */
  readonly at: string;
  /** Another topic has its name now. */
  readonly isReplaced: boolean;
}

export async function deletedTopics(
  context: AdminContext,
  max: number,
  signal: AbortSignal,
): Promise<DeletedTopicJson[]> {
  const [storage, snapshots, now] = [context.storage(), context.services.get(NodeSnapshots), context.clock.wall()];
  const seen = new Set([...storage.topics()].map(({ id }) => id));
  const originals = [...storage.topics()].flatMap((topic) => originalOf(topic) ?? []);
  const { meta, engines } = storage.environment;
  const kept = await keptTopics(meta, now);
  const source = { ...storage.environment, cluster: snapshots.cluster };
  return await snapshots.withStore(signal, async (store) => {
    const deleted = new Map<string, { readonly name: string; readonly versions: SnapshotTopics[] }>();
    for await (const snapshot of newestFirst(store, source))
      for (const saved of snapshot.topics) {
        const { id, name, overrides } = saved;
        if (!seen.has(id) && !overrides.annotations?.[TEMPORARY_ANNOTATION] && !isInternal(name)) {
          seen.add(id);
          const isRestored = originals.some((original) => hasAllOf(original, saved));
          originals.push(...[originalOf(overrides) ?? []].flat());
          if (!isRestored && deleted.size < max) deleted.set(id, { name, versions: [] });
        }
        deleted.get(id)?.versions.push({ ...snapshot, topics: [saved] });
      }
    const found: DeletedTopicJson[] = [];
    for (const { name, versions } of deleted.values()) {
      const [{ folder, manifest, saved }] = await chooseSnapshot(versions, { name, now, kept, engines });
      const counts = await countSaved(folder, saved, kept.has(saved.id));
      const at = new Date(manifest.takenAt).toISOString();
      found.push({ name, at, isReplaced: storage.topic(name) !== undefined, ...counts });
    }
    return found;
  });
}
