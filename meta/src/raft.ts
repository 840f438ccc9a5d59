import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Random, RobustError } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import type { LevelMeta } from './level-meta.ts';
import type { MetaMember } from './meta-member.ts';
import type { FormerClusterOptions } from './raft/former-cluster.ts';
import type { Bootstrap, RaftMetaOptions } from './raft/options.ts';
import type { Recovery } from './raft/recover.ts';

export type { Bootstrap, MetaMember, RaftMetaOptions, Recovery };

/**
 * Whether `dir`, inside a data directory, belongs to a cluster node, with or without the role meta. Does not load Raft
 * or gRPC.
 */
export async function isRaftMember(dir: string): Promise<boolean> {
  for (const name of ['rows', 'rows.old', 'CLIENT'])
    try {
      await stat(join(dir, name));
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  return false;
}

/**
 * Opens Meta replicated by the members of a cluster. This node is a member if it has the role meta. The first call
 * loads Raft and gRPC. Resolves once there is a leader.
 * @throws NOT_A_MEMBER, ROLES_INVALID, JOIN_REFUSED, CLUSTER_EXISTS, MEMBER_REMOVED, TOKEN_INVALID, DATA_FOREIGN,
 * NODE_ID_CHANGED, PORT_IN_USE, CORRUPT, ...
 */
export async function openRaftMeta(options: RaftMetaOptions): Promise<LevelMeta & { readonly member: MetaMember }> {
  if (!hasRole(options, 'meta')) return (await import('./grpc/open-client.ts')).openClient(options);
  const { openMember } = await import('./raft/open.ts');
  try {
    return await openMember(options);
  } catch (error) {
    // node.id may be that of the member that has replaced this one
    if (!(error instanceof RobustError && ['MEMBER_REMOVED', 'NODE_ID_CHANGED'].includes(error.code))) throw error;
    const { setAsideIfReplaced } = await import('./raft/returned-volume.ts');
    if (!(await setAsideIfReplaced(options))) throw error;
    return await openMember({ ...options, nodeId: undefined });
  }
}

/**
 * For a node with an empty data directory that is about to run alone: listens briefly for members that still call its
 * address.
 * @throws CLUSTER_EXISTS, PORT_IN_USE, BIND_FAILED
 */
export async function refuseFormerCluster(options: FormerClusterOptions): Promise<void> {
  return (await import('./raft/former-cluster.ts')).refuseFormerCluster(options);
}

/**
 * Turns the stopped member in `dir` into a single-member cluster, for when a majority is permanently lost. It adopts
 * everything in its log and reports how far that reaches. Choose the member with the highest term and, among those, the
 * highest index. All other members are removed.
 * @param options with `dryRun` nothing changes.
 * @throws NOT_A_MEMBER, CORRUPT, DIRECTORY_LOCKED
 */
export async function recoverRaftMember(
  paths: Pick<RaftMetaOptions, 'dir' | 'alone'>,
  options: { readonly random: Random; readonly dryRun?: boolean },
): Promise<Recovery> {
  const { recoverMember } = await import('./raft/recover.ts');
  return recoverMember(paths, options);
}
