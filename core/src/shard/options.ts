import type { NodeTraits } from '../broker/roles.ts';
import type { Nodes } from '../broker.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Peers } from '../membership/peer.ts';
import type { Meta } from '../meta/port.ts';
import type { Clock, Logger, Metrics, Random } from '../runtime/world.ts';
import type { TopicPolicy } from '../settings/policy.ts';

/** What a node passes to `openStorage` (storage.ts). */
export interface StorageOptions {
  readonly nodeId: number;
  /** The server's version, which other nodes of the cluster display. */
  readonly version?: string;
  /** The server's git commit, which is displayed with its version. */
  readonly commit?: string | undefined;
  /** Roles, zone and machine of this node. They matter only in a cluster. */
  readonly traits?: NodeTraits;
  /** For manifests. */
  readonly clusterId?: string;
  readonly meta: Meta;
  /** By instance name. */
  readonly engines: ReadonlyMap<string, EngineInstance>;
  /** Whether the instance was added for the whole cluster. Its segments are intact even if no node could open it. */
  readonly isAddedInstance?: (instance: string) => boolean;
  /** True in a cluster without a shared directory for tables. Requests for `table.to: directory` are then refused. */
  readonly lacksTableDirectory?: boolean;
  readonly policy: TopicPolicy;
  /**
   * A single node, or one that creates a cluster, fails with RULES_RISK_DATA if `policy` puts a topic at risk compared
   * with the previous run's.
   */
  readonly protectData?: boolean;
  /** Applies such a policy all the same. */
  readonly acceptDataLoss?: boolean | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** This thread's event loop utilization since the previous call, from 0 to 1. Defaults to Node's own measurement. */
  readonly busy?: () => number;
  /** The other nodes of the cluster, for shards that they own; without it such a shard answers NOT_OWNER here. */
  readonly peers?: Peers;
  /**
   * For pings between nodes, over connections that nothing else can fill up. Without it a broken data port goes
   * unnoticed.
   */
  readonly pings?: Pick<Nodes, 'call' | 'serve'>;
  /** How long this node may miss heartbeats before it is declared down; 2000 by default. */
  readonly failureTimeoutMs?: number;
  /** For a disposable broker: how long it may be down before the controller removes it; five minutes by default. */
  readonly removeAfterMs?: number;
  /** The status has a warning while the cluster has more nodes than this; 50 by default. */
  readonly maxNodes?: number;
  /** True until the rest of the node has started. Until then its heartbeat timeout is longer. */
  readonly isStarting?: () => boolean;
  /** Meta's format, if nodes of other releases may use this Meta. By default it is the highest one. */
  readonly format?: () => number;
  /** False while brokers start or stop. A kind of durable reader may then be missing, so retention waits. */
  readonly hasAllReaders?: () => boolean;
  /** The voting members of Meta, if the nodes store Meta themselves. */
  readonly voters?: () => Promise<readonly number[]>;
  /** Node-wide tuning; each has a default. */
  readonly tuning?: Partial<StorageTuning>;
}

export interface StorageTuning {
  /** How long a replaced or dropped segment stays readable before it is deleted. */
  readonly deleteGraceMs: number;
  /** Deleted records leave the store within this time; a day by default. */
  readonly eraseWithinMs?: number;
  /** Interval between rounds of retention, merging, compaction and moving. */
  readonly maintenanceIntervalMs: number;
  /** How long an append waits for room in its engine, or for a failed writer to be recovered, before it times out. */
  readonly recoverTimeoutMs: number;
  /** The maximum bytes of unsettled appends per shard. */
  readonly shardWindowBytes: number;
  /** The number of shards whose segments are moved concurrently, for each pair of source and target instance. */
  readonly movesAtOnce: number;
  /** Interval between manifests. */
  readonly manifestIntervalMs: number;
  /** Creating or growing a topic is refused if all topics, except internal ones, would have more shards than this. */
  readonly maxShards?: number;
  /** Shards of each internal topic, from 1 to 100; 16 by default. Ignored once an internal topic exists. */
  readonly internalShards?: number;
}

export interface Appended {
  readonly records: number;
  readonly bytes: number;
}
