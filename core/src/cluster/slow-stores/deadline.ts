import type { StorageAdapter } from '../../adapter.ts';
import { STORE_WAITS } from '../../broker/store-waits.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import type { Clock } from '../../runtime/world.ts';
import type { Shard } from '../../shard.ts';
import { NO_ARCHIVE } from '../../topic.ts';

type Node = { readonly storage: Pick<StorageAdapter, 'placement'>; readonly clock: Clock };

/** Settles like `read`, or resolves to `late` at the deadline if the client has other stores. The read continues. */
export async function readWithDeadline<T>(
  node: Node,
  shard: Shard,
  read: Promise<T>,
  maySkip: () => boolean = () => hasOtherStores(node, shard),
): Promise<T | 'late'> {
  return (await settlesWithin(node.clock, STORE_WAITS.read, read)) || !maySkip() ? read : 'late';
}

/**
 * Whether a client gains anything from skipping a store: user topics are on several instances, or the shard that it
 * reads has an archive.
 */
export function hasOtherStores({ storage }: Pick<Node, 'storage'>, reading?: Shard): boolean {
  if (reading !== undefined && reading.topic.settings.archive.to !== NO_ARCHIVE) return true;
  return storage.placement.hasMixedEngines();
}
