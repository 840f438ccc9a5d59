/**
 * Implementations of core's Meta port: on `level` for a single node, replicated by the members of a cluster, or on
 * etcd.
 */

export type { EtcdMetaOptions } from './etcd/options.ts';
export { openEtcdMeta } from './etcd.ts';
export { type LevelMeta, type LevelMetaOptions, type MetaHealth, openLevelMeta } from './level-meta.ts';
export type { MemberStatus } from './raft/member-status.ts';
export {
  type Bootstrap,
  isRaftMember,
  type MetaMember,
  openRaftMeta,
  type RaftMetaOptions,
  type Recovery,
  recoverRaftMember,
} from './raft.ts';
