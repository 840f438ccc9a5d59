import { type Shard, StorageError } from '@robustmq/core';
import { readWithDeadline } from '@robustmq/core/internal/cluster';
import { offsetsIfOpen } from '@robustmq/core/internal/shard';
import type { RequestContext } from '../api/api.ts';

/**
 * Returns a function, for use within one request, that opens a shard. That may wait for its store, so on a connection
 * that also uses other instances it rejects early, with a code that all clients retry. A request waits for each late
 * instance at most once.
 */
export function openUnlessLate({ services, instances }: RequestContext): (shard: Shard) => Promise<void> {
  const late = new Set<string>();
  return async (shard) => {
    const { engine } = shard.topic.settings;
    instances.use(shard);
    if (offsetsIfOpen(shard) !== undefined) return;
    // the request's other partitions are known only after the wait
    const isMixed = (): boolean => instances.isMixed;
    if (!late.has(engine) && (await readWithDeadline(services, shard, shard.offsets(), isMixed)) !== 'late') return;
    late.add(engine);
    throw new StorageError('NOT_OWNER', `the shard is being opened, and instance ${engine} has not answered yet`);
  };
}
