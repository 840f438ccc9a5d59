import { NO_ARCHIVE, type TopicOverrides } from '../adapter.ts';
import { StorageError } from '../errors.ts';
import type { Cluster } from './cluster.ts';

/**
 * Checks that all nodes have the topic's engines, since a node that lacks one is not ready. Only engines named in this
 * request are checked, and only against running nodes: one misconfigured node must not block the creation of all
 * topics.
 * @throws ENGINE_UNKNOWN
 */
export function checkEnginesEverywhere({ engine, archive }: TopicOverrides, cluster: Cluster | undefined): void {
  for (const name of [engine, archive?.to]) {
    if (typeof name !== 'string' || name === NO_ARCHIVE) continue;
    const lacking = [...(cluster?.nodes() ?? [])]
      .filter(([, { state, instances }]) => state === 'up' && instances?.includes(name) === false)
      .map(([id]) => `node ${id}`);
    if (lacking.length > 0)
      throw new StorageError('ENGINE_UNKNOWN', `no engine instance is named "${name}" on ${lacking.join(', ')}`, {
        hint: `Every node needs this engine instance: add engines.${name} to the configuration of the nodes that lack it, and send them SIGHUP`,
      });
  }
}
