import type { SecureContextOptions } from 'node:tls';
import type { RobustError } from '@robustmq/core';
import type { JoinRules } from './raft/join.ts';
import type { MemberStatus } from './raft/member-status.ts';

/** This node's cluster membership, and the operator's commands for managing members. */
export interface MetaMember {
  /** The node id, which the cluster may have assigned. */
  readonly nodeId: number;
  /** Whether this node founded the cluster. */
  readonly isFounder: boolean;
  /**
   * Whether this member was recovered alone after a majority was lost, so that Meta may lack the last commits. Stays
   * set across restarts until `passed` is called to clear it.
   */
  readonly isRecovered: boolean;
  /** Clears `isRecovered`. */
  passed(): Promise<void>;
  /** Starts accepting join requests. A new node is refused if the cluster has `maxNodes` already. */
  letIn(rules?: JoinRules): void;
  /**
   * Present if this node founded the cluster for `addrs` and may still be its only member. Resolves once a second
   * member has the log. Call it after `letIn`, and serve no clients before: only this node knows of the cluster.
   */
  formed?(): Promise<void>;
  /** Applies to new connections. Has no effect if the member was started without TLS. */
  useTls(tls: SecureContextOptions): void;
  status(): Promise<MemberStatus>;
  /** On a member: the nodes that it has refused in the last seconds, because they have a foreign or cloned disk. */
  refusedPeers?(): readonly { readonly node: number; readonly why: string }[];
  /** Removes a member permanently. @throws INVALID_ARGUMENT if there is no such member, or no other one */
  remove(id: number): Promise<void>;
  /** Transfers leadership to `to`, or to the most up-to-date member. @throws INVALID_ARGUMENT if `to` is not a voter */
  transfer(to?: number): Promise<void>;
  /** Anyone with the token in this file can join. */
  readonly tokenFile: string;
  /** On a node without the role meta: resolves when the members refuse it for good, for example after its removal. */
  readonly refused?: Promise<RobustError>;
}
