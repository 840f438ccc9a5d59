/** Warnings about members that are being replaced. */
import type { StorageProblem } from '../storage-options.ts';
import type { Cluster } from './cluster.ts';
import { hasRole } from './roles.ts';

/** @param voters empty with etcd */
export function memberWarnings(cluster: Cluster, voters: readonly number[]): StorageProblem[] {
  const hasSpare = countSpareMembers(cluster, voters) > 0;
  const warnings: StorageProblem[] = [];
  for (const [id, { state }] of cluster.nodes()) {
    const warn = (code: StorageProblem['code'], detail: string): void => {
      warnings.push({ code, where: `node ${id}`, detail });
    };
    if (state === 'down' && hasSpare && voters.includes(Number(id)))
      warn('VOTER_DOWN', 'a spare member takes its vote in Meta once it has been down for meta.replaceAfterMs');
  }
  return warnings;
}

/** The running members of Meta that have no vote. */
export function countSpareMembers(cluster: Cluster, voters: readonly number[]): number {
  if (voters.length === 0) return 0;
  return cluster.living().filter((node) => hasRole(node, 'meta') && !voters.includes(node.id)).length;
}
