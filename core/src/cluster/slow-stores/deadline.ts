import type { StorageAdapter } from '../../adapter.ts';
import { STORE_WAITS } from '../../broker/store-waits.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { servicesOf } from '../../runtime/shared-services.ts';
import type { Clock } from '../../runtime/world.ts';
import type { Shard } from '../../shard.ts';
import { NO_ARCHIVE } from '../../topic.ts';

type Node = { readonly storage: Pick<StorageAdapter, 'topics'>; readonly clock: Clock };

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
 * reads has an archive. Scans the topics at most once a second.
 */
export function hasOtherStores({ storage, clock }: Node, reading?: Shard): boolean {
  if (reading !== undefined && reading.topic.settings.archive.to !== NO_ARCHIVE) return true;
  const scan = servicesOf(storage).get(TopicScan) ?? servicesOf(storage).set(TopicScan, new TopicScan());
  if (scan.until <= clock.monotonic()) {
    const engines = new Set<string>();
    for (const { internal, settings } of storage.topics()) if (!internal) engines.add(settings.engine);
    scan.isMixed = engines.size > 1;
    scan.until = clock.monotonic() + 1000;
  }
  return scan.isMixed;
}

class TopicScan {
  isMixed = false;
  until = Number.NEGATIVE_INFINITY;
}
