/** Optional: for engines that keep replicas on the nodes of the cluster. */

import type { RegisteredNode } from '../broker/roles.ts';
import type { SegmentConfigs } from './maintenance.ts';
import type { CreateOptions, SegmentId } from './segment.ts';

export interface EngineReplication {
  /** Every segment of the instance, read from Meta now. */
  segments(configs: SegmentConfigs): AsyncIterable<SegmentReplicas>;
  /**
   * Summarizes {@link segments} without reading every row. Each node calls it periodically for its metrics and
   * warnings, and the result may lag by seconds. If it is absent or resolves to `undefined`, core reads `segments`.
   */
  census?(configs: SegmentConfigs, nodes: readonly RegisteredNode[]): Promise<SegmentCensus | undefined>;
  /**
   * How many nodes must store an append to a topic with these settings, in a cluster that has `nodes` with the role
   * `journal`. Nodes on one machine count as one.
   */
  writeQuorum(config: CreateOptions['config'], nodes: number): number;
  /** How many replicas a topic with these settings should have. Absent: one on each node with the role `journal`. */
  replicas?(config: CreateOptions['config']): number;
  /**
   * Resolves once a small write to this node's disk is durable. Core calls it one at a time, about twice a second, and
   * compares the duration between nodes.
   */
  probeDisk(): Promise<void>;
  /** Each node's disk use, as last reported to this node. Must not wait for Meta or other nodes. */
  diskUse?(): ReadonlyMap<number, DiskUse>;
}

export interface DiskUse {
  /** Total size of the node's sealed replicas. */
  readonly usedBytes: number;
  /** Free space beyond the reserve. */
  readonly freeBytes: number;
  /** The node gets a new replica only if no other node can take it. */
  readonly isNearlyFull: boolean;
  /** `usedBytes` is too low, because the node has not measured all its replicas since it started. */
  readonly isPartial?: boolean;
  /** The node is taking replicas from fuller nodes. */
  readonly isRebalancing?: boolean;
}

export interface SegmentCensus {
  /** Segments with fewer replicas on running nodes than `wanted`, or than there are nodes with the role `journal`. */
  readonly underReplicated: number;
  /** Segments that have their `minimum` of replicas, but not on running nodes. */
  readonly offline: readonly SegmentId[];
  /** Segments with fewer replicas than their `minimum`. */
  readonly lost: readonly SegmentId[];
  /** All segments that want one replica and have it on a running node. If absent, `cluster status` reads `segments`. */
  readonly unreplicated?: readonly SegmentId[];
}

export interface SegmentReplicas {
  readonly id: SegmentId;
  /** The nodes that have a replica, whether they run or not. */
  readonly nodes: readonly number[];
  /** The subset of `nodes` whose disk was restored from a backup and has not been verified yet. */
  readonly unverified?: readonly number[];
  /** With fewer replicas than this, acknowledged records may be lost. */
  readonly minimum: number;
  /** How many replicas the segment's writer needs. Absent once the segment is sealed. */
  readonly writeQuorum?: number;
  /** How many replicas the segment should have. */
  readonly wanted: number;
}
