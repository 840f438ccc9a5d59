import { type ArchiveContext, type BlobStore, type Random, RobustError } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import type { StoreLease, StoreLeases } from '@robustmq/core/internal/engine';
import { leaseFiles } from '../../node/directory-lease.ts';
import { directoryStore } from './directory-store.ts';

/**
 * Opens the configured snapshot store for the duration of `run`. A request can never choose the location.
 * @throws SNAPSHOTS_OFF
 */
export async function withSnapshotStore<T>(
  { snapshots = {}, engines }: Pick<Config, 'snapshots' | 'engines'>,
  world: Omit<ArchiveContext, 'config'>,
  run: (store: BlobStore) => Promise<T>,
): Promise<T> {
  const engine = engines.find(({ name }) => name === snapshots.engine);
  const store =
    snapshots.dir === undefined
      ? await engine?.definition.openBlobs?.({ ...world, config: engine.config })
      : directoryStore(snapshots.dir, world.random);
  if (store === undefined)
    throw new RobustError('SNAPSHOTS_OFF', 'no snapshot location is configured', {
      hint: 'Set snapshots.dir to a directory, or snapshots.engine to an instance of s3 or azure. Commands other than snapshot create do not contact the node: give them -c FILE or --dir DIR',
    });
  try {
    return await run(store);
  } finally {
    await store.close();
  }
}

/** Keeps a copy of the cluster from adding scheduled snapshots to `snapshots.dir`. An engine has its own lease. */
export async function directoryLease(
  { snapshots: { dir } = {} }: Pick<Config, 'snapshots'>,
  { leases, random, clusterId }: { leases: StoreLeases; random: Random; clusterId: string },
): Promise<StoreLease | undefined> {
  if (dir === undefined) return undefined;
  return await leases.open({ id: 'snapshots', where: dir, ...leaseFiles(directoryStore(dir, random), clusterId) });
}
