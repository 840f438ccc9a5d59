import type { LoadedCluster } from '../../faults/chaos/loaded-cluster.ts';
import { describeOutages } from '../../faults/chaos/results.ts';

/**
 * Drains and stops a node, starts it with another executable, and checks the cluster.
 * @returns a description of the longest outages
 */
export async function restartWith(cluster: LoadedCluster, id: number, bin: string): Promise<string> {
  const { nodes, workload } = cluster;
  // Spread the shards so that nodes of both versions own some, and hand them over to each other.
  await cluster.spreadShards();
  workload.takeOutages();
  // --force, because the topic on the nodes' local disks is unavailable meanwhile
  await nodes.command(id, 'cluster', 'drain', `${id}`, '--force');
  await nodes.stop(id);
  await workload.waitUntilServed('replicated');
  nodes.install(id, bin);
  await nodes.start(id);
  await nodes.allUp();
  await cluster.check();
  return describeOutages(workload.takeOutages());
}
