/** Lists what `topic restore` can bring back. */
import { TEMPORARY_ANNOTATION } from '@robustmq/broker-common/internal/topics';
import { errorMessage, settlesWithin } from '@robustmq/core/internal/runtime';
import { isInternal } from '@robustmq/core/internal/settings';
import { countSaved, keptTopics, newestFirst, type SavedCounts } from '@robustmq/core/internal/snapshot';
import { hasAllOf, type Kept, originalOf } from '@robustmq/core/internal/topics';
import type { AdminContext } from '../../admin/context.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';

/** After this, the list lacks the topics that only snapshots have. */
const SNAPSHOTS_TIMEOUT_MS = 20_000;

export interface DeletedTopicsJson {
  readonly topics: readonly DeletedTopicJson[];
  /** Why the snapshots could not be searched. */
  readonly problem?: string;
}

export interface DeletedTopicJson extends SavedCounts {
  readonly name: string;
  readonly id: string;
  /** `removed`: it exists, and lacks records. `replaced`: it was deleted, and has lost its name. */
  readonly state: Kept['state'] | 'snapshot';
  /** The time of the oldest removal, or of the last snapshot that has it. */
  readonly at: string;
  /** When the cluster stops keeping it, at the earliest. Absent for a snapshot. */
  readonly until?: string;
  /** Another topic has its name now. */
  readonly isReplaced: boolean;
}

export async function deletedTopics(
  context: AdminContext,
  max: number,
  signal: AbortSignal,
): Promise<DeletedTopicsJson> {
  const storage = context.storage();
  const copied = new Set([...storage.topics()].map((topic) => originalOf(topic)?.id));
  const all = await storage.services.keptTopics.list();
  const topics: DeletedTopicJson[] = [];
  for (const kept of all) {
    const {
      row: { name, id },
      state,
    } = kept;
    if (topics.length >= max || (state === 'replaced' && copied.has(id))) continue;
    const { records } = await storage.services.keptTopics.amountOf(kept);
    if (state === 'removed' && records === 0) continue;
    const times = { at: new Date(kept.at).toISOString(), until: new Date(kept.until).toISOString() };
    const isReplaced = state === 'replaced' && storage.topic(name) !== undefined;
    topics.push({ name, id, state, ...times, isReplaced, records, goneRecords: 0 });
  }
  const ended = new AbortController();
  const known = all.map(({ row }) => row.id);
  const saved = inSnapshots(context, known, max - topics.length, AbortSignal.any([signal, ended.signal]));
  try {
    if (await settlesWithin(context.clock, SNAPSHOTS_TIMEOUT_MS, saved))
      return { topics: [...topics, ...(await saved)] };
    return { topics, problem: 'their store did not answer in time' };
  } catch (error) {
    if (topics.length === 0) throw error;
    return { topics, problem: errorMessage(error) };
  } finally {
    ended.abort();
  }
}

async function inSnapshots(
  context: AdminContext,
  known: readonly string[],
  max: number,
  signal: AbortSignal,
): Promise<DeletedTopicJson[]> {
  const [storage, snapshots] = [context.storage(), context.services.get(NodeSnapshots)];
  const seen = new Set([...known, ...[...storage.topics()].map(({ id }) => id)]);
  const originals = [...storage.topics()].flatMap((topic) => originalOf(topic) ?? []);
  const kept = await keptTopics(storage.environment.meta, context.clock.wall());
  const source = { ...storage.environment, cluster: snapshots.cluster };
  return await snapshots.withStore(signal, async (store) => {
    const found: DeletedTopicJson[] = [];
    for await (const { folder, manifest, topics } of newestFirst(store, source))
      for (const saved of topics) {
        const { id, name, overrides } = saved;
        if (found.length >= max) return found;
        if (seen.has(id) || overrides.annotations?.[TEMPORARY_ANNOTATION] || isInternal(name)) continue;
        seen.add(id);
        const isRestored = originals.some((original) => hasAllOf(original, saved));
        originals.push(...[originalOf(overrides) ?? []].flat());
        if (isRestored) continue;
        const [at, isReplaced] = [new Date(manifest.takenAt).toISOString(), storage.topic(name) !== undefined];
        found.push({ name, id, state: 'snapshot', at, isReplaced, ...(await countSaved(folder, saved, kept.has(id))) });
      }
    return found;
  });
}
