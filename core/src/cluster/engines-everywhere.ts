import { NO_ARCHIVE, type TopicOverrides } from '../adapter.ts';
import { StorageError } from '../errors.ts';
import type { Meta } from '../meta/port.ts';
import { asksForTable, TABLE_DIRECTORY } from '../topics/table-settings.ts';
import { type Cluster, findNodeWithout } from './cluster.ts';

/**
 * Checks that all nodes can apply these settings. An older release ignores `archive.tiers`: it would move cold segments
 * back to `archive.to`, and drop the setting when it alters the topic. Its retention would not wait for a table.
 * @throws ENGINE_UNKNOWN, NOT_SUPPORTED
 */
export async function checkAllNodesSupport(
  overrides: TopicOverrides,
  { cluster, meta }: { readonly cluster: Cluster | undefined; readonly meta: Meta },
): Promise<void> {
  checkEnginesEverywhere(overrides, cluster);
  if (cluster === undefined) return;
  if ((overrides.archive?.tiers ?? []).length > 0) await requireFeature(meta, 'archive-tiers', 'archive.tiers');
  if (asksForTable(overrides)) await requireFeature(meta, 'tables', 'tables');
}

async function requireFeature(meta: Meta, feature: string, what: string): Promise<void> {
  const older = await findNodeWithout(meta, feature);
  if (older !== undefined)
    throw new StorageError('NOT_SUPPORTED', `node ${older} runs an older release, which does not support ${what}`, {
      hint: 'Upgrade or remove that node first',
    });
}

/**
 * Checks that all nodes have the topic's engines, since a node that lacks one is not ready. Only engines named in this
 * request are checked, and only against running nodes: one misconfigured node must not block the creation of all
 * topics.
 * @throws ENGINE_UNKNOWN
 */
function checkEnginesEverywhere({ engine, archive, table }: TopicOverrides, cluster: Cluster | undefined): void {
  const tableInstance = table?.to === TABLE_DIRECTORY ? undefined : table?.to;
  for (const name of [engine, tableInstance, archive?.to, ...(archive?.tiers ?? []).map(({ to }) => to)]) {
    if (typeof name !== 'string' || name === NO_ARCHIVE) continue;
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
