/** Stand-ins for all that `restoreSnapshot` writes to. The preview is the real code, so the two cannot differ. */
import { withoutAdoption, withoutCommits } from '../archive/dry-run.ts';
import { forEachBatch } from '../batch/check.ts';
import { SegmentStats } from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { BlobStore, EngineDefinition, StorageEngine } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { isDamage } from './damage-marks.ts';
import { type RestoreSnapshotOptions, restoreSnapshot, type TopicRestored } from './restore.ts';

/** Needs a folder in a {@link readOnlyStore}, and engines from {@link discardingInstance}. `meta` is only read. */
export function dryRunSnapshot(
  options: Omit<RestoreSnapshotOptions, 'meta'>,
  meta: Meta | undefined,
): Promise<TopicRestored[]> {
  const { continuation: given } = options;
  const continuation = given && { ...given, tiers: given.tiers.map(withoutAdoption) };
  return restoreSnapshot({ ...options, continuation, meta: withoutCommits(meta) }).catch(async (error: unknown) => {
    // it has no pin, so the snapshot may have been pruned meanwhile
    if (isDamage(error)) await options.folder.peekManifest(options.manifest.name);
    throw error;
  });
}

/** Drops the pins and damage marks that even a reader of snapshots leaves. */
export function readOnlyStore(store: BlobStore): BlobStore {
  const ignore = async (): Promise<void> => {};
  const { where, get, list } = store;
  return { where, get: get.bind(store), list: list.bind(store), put: ignore, delete: ignore, close: ignore };
}

/** Reads the records that it is given, so that damage is found, and stores none. */
export function discardingInstance(name: string, definition: EngineDefinition): EngineInstance {
  const engine: Pick<StorageEngine, 'incarnation' | 'list' | 'ingest'> = {
    incarnation: '',
    list: async () => [],
    async ingest(_id, _options, batches) {
      const stats = new SegmentStats();
      for await (const chunk of batches) forEachBatch(chunk, (header, at) => stats.add(header, chunk, at, 0));
      return stats;
    },
  };
  const { capabilities } = definition;
  const health = { status: 'ok', detail: '' } as const;
  // a restore calls nothing else on an empty engine
  return { name, definition, capabilities, engine: engine as StorageEngine, health, onHealth() {} };
}
