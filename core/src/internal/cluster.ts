/** Membership, calls between nodes and their health. Not public API. */

export { loadClusterTime, waitForClusterTime } from '../cluster/clock-start.ts';
export { ClusterClock } from '../cluster/cluster-clock.ts';
export type { DrainProgress } from '../cluster/departure.ts';
export type { HandoverFollower } from '../cluster/followers.ts';
export { ForwardedAppends } from '../cluster/forwarded-appends.ts';
export { MTU_PROBE } from '../cluster/health/mtu-probe.ts';
export { HISTORY_KEY, type History, haveForked, markHistory, marksIn } from '../cluster/history.ts';
export { isSendingHeartbeats } from '../cluster/member.ts';
export type { ShardsOnNode } from '../cluster/only-copies.ts';
export type { ClusterOperator, ClusterStatus, NodeInCluster } from '../cluster/operator.ts';
export { isRemote, type OwnerPeek, peekAtOwner } from '../cluster/owner-peek.ts';
export type { TopicSegments } from '../cluster/replica-census.ts';
export { BYTES_CODEC, type Codec, JSON_CODEC, TEXT_CODEC } from '../cluster/rpc/codec.ts';
export { type Responses, Service } from '../cluster/rpc/service.ts';
export { hasOtherStores, readWithDeadline } from '../cluster/slow-stores/deadline.ts';
export { backlogOf, InstanceBacklog } from '../cluster/slow-stores/instance-backlog.ts';
export { LateReads, withInstances } from '../cluster/slow-stores/late-reads.ts';
export { founderOf, initCluster, registeredNodes } from '../membership/cluster.ts';
export {
  admittedNodeRow,
  DISPOSABLE_IDS_KEY,
  type DisposableIds,
  disposableIdsCodec,
  endedDisposables,
  FIRST_DISPOSABLE_ID,
  isSpentId,
  LAST_DISPOSABLE_ID,
  MEMBER_PREFIX,
  readDisposableIds,
  removeDisposable,
  wasDisposed,
} from '../membership/disposable-rows.ts';
export {
  ANNOUNCEMENT,
  FIRST_FORMAT,
  FORMAT,
  FORMAT_KEY,
  type FormatRow,
  formatCodec,
  raiseFormat,
  readFormat,
  refuseHigherFormat,
} from '../membership/format.ts';
export type { OwnerRoute, Peer, Peers } from '../membership/peer.ts';
export { HEARTBEATS, NODES, type NodeRow, nodeCodec } from '../membership/rows.ts';
export { announcedFormat } from '../membership/stored/format-1.ts';
