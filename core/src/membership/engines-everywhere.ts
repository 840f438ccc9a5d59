import { StorageError } from '../runtime/errors.ts';
import { namedInstances } from '../settings/settings.ts';
import type { TopicOverrides } from '../topic.ts';
import type { Cluster } from './cluster.ts';

/**
 * Checks that all nodes have the topic's engines, since a node that lacks one is not ready. Only engines named in this
 * request are checked, and only against running nodes: one misconfigured node must not block the creation of all
 * topics.
 * @throws ENGINE_UNKNOWN
 */
export function checkEnginesEverywhere(request: TopicOverrides, cluster: Cluster | undefined): void {
  for (const { name } of namedInstances(request)) {
    const lacking = nodesLacking(name, cluster).map((id) => `node ${id}`);
    if (lacking.length > 0)
      throw new StorageError('ENGINE_UNKNOWN', `no engine instance is named "${name}" on ${lacking.join(', ')}`, {
        hint: `Every node needs this engine instance: add engines.${name} to the configuration of the nodes that lack it (or its template, if it was added with \`engines add\`), and send them SIGHUP`,
      });
  }
}

/** The running nodes that do not have the instance. */
export function nodesLacking(instance: string, cluster: Cluster | undefined): number[] {
  return [...(cluster?.nodes() ?? [])]
    .filter(([, { state, instances }]) => state === 'up' && instances?.includes(instance) === false)
    .map(([id]) => Number(id));
}
