/** Warnings about members that are being replaced. */
import { hasRole } from '../broker/roles.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { Cluster } from '../membership/cluster.ts';

export const RESTORING =
  'it is taking over the replicas and the vote of a removed node. Do not stop another member yet';

/** @param voters empty with etcd */
export function memberWarnings(cluster: Cluster, voters: readonly number[]): StorageProblem[] {
  const hasSpare = countSpareMembers(cluster, voters) > 0;
  const warnings: StorageProblem[] = [];
  for (const [id, { state, segmentsAtRisk, restoring }] of cluster.nodes()) {
    const where = `node ${id}`;
    if (state === 'down' && hasSpare && voters.includes(Number(id)))
      warnings.push({
        code: 'VOTER_DOWN',
        where,
        detail: 'a spare member takes its vote in Meta once it has been down for meta.replaceAfterMs',
      });
    if (segmentsAtRisk !== undefined)
      warnings.push({
        code: 'REJOIN_BLOCKED',
        where,
        detail: `it has returned with an empty disk, and no healthy node has all records of ${segmentsAtRisk} of its segments. Mount its disk, start the other nodes, or remove it with --accept-data-loss`,
      });
    if (state === 'up' && restoring === true) warnings.push({ code: 'NODE_RESTORING', where, detail: RESTORING });
  }
  return warnings;
}

/** The running members of Meta that have no vote. */
export function countSpareMembers(cluster: Cluster, voters: readonly number[]): number {
  if (voters.length === 0) return 0;
  return cluster.living().filter((node) => hasRole(node, 'meta') && !voters.includes(node.id)).length;
}
