import type { Config } from '@robustmq/core/internal/config';
import { type Bootstrap, isRaftMember } from '@robustmq/meta';

/** Whether the node is, or is about to become, part of a Raft cluster. */
export async function usesRaft({ meta }: Config, raftDir: string, begin: Bootstrap | undefined): Promise<boolean> {
  if (meta.use !== 'level') return meta.use !== 'etcd';
  return begin !== undefined || (meta.addrs ?? []).length > 0 || isRaftMember(raftDir);
}
