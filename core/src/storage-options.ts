import type { Shard, ShardOffsets, StorageAdapter, Topic } from './adapter.ts';
import type { ArchiveStatus } from './archive/status.ts';
import type { Listener, Nodes } from './broker.ts';
import type { ClusterOperator } from './cluster/operator.ts';
import type { NodeTraits } from './cluster/roles.ts';
import type { Peer, Peers } from './cluster/routed-shard.ts';
import type { EngineCapabilities, EngineDefinition, EngineHealth, StorageEngine } from './engine.ts';
import type { StorageError } from './errors.ts';
import type { Meta } from './meta/port.ts';
import type { PauseAnswer, PauseRequest } from './snapshot/pause.ts';
import type { TopicPolicy } from './topics/policy.ts';
import type { Clock, Logger, Metrics, Random } from './world.ts';

/** What a node passes to `openStorage` (storage.ts). */
export interface StorageOptions {
  readonly nodeId: number;
  /** The server's version, which other nodes of the cluster display. */
  readonly version?: string;
  /** Roles and zone of this node. They matter only in a cluster. */
  readonly traits?: NodeTraits;
  /** For the manifests of archives. */
  readonly clusterId?: string;
  readonly meta: Meta;
  /** By instance name. */
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly policy: TopicPolicy;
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
  readonly pings?: Nodes;
  /** How long this node may miss heartbeats before it is declared down; 2000 by default. */
  readonly failureTimeoutMs?: number;
  /** True until the rest of the node has started. Until then its heartbeat timeout is longer. */
  readonly isStarting?: () => boolean;
  /** The voting members of Meta, if the nodes store Meta themselves. */
  readonly voters?: () => Promise<readonly number[]>;
  /** Node-wide tuning; each has a default. */
  readonly tuning?: Partial<StorageTuning>;
}

export interface StorageTuning {
  /** How long a replaced or dropped segment stays readable before it is deleted. */
  readonly deleteGraceMs: number;
  /** Interval between rounds of retention, merging, compaction and moving. */
  readonly maintenanceIntervalMs: number;
  /** How long an append waits for a failed writer to be recovered before it fails with outcome unknown. */
  readonly recoverTimeoutMs: number;
  /** The maximum bytes of unsettled appends per shard. */
  readonly shardWindowBytes: number;
  /** The number of shards whose segments are moved between engines concurrently. */
  readonly movesAtOnce: number;
  /** Interval between archive manifests. */
  readonly manifestIntervalMs: number;
}

/** An open engine and what core knows about it. Created by `openInstance` (guard/instance.ts). */
export interface EngineInstance {
  readonly name: string;
  readonly definition: EngineDefinition;
  readonly capabilities: EngineCapabilities;
  /** The engine, wrapped in its guard. */
  readonly engine: StorageEngine;
  /** The last report. */
  readonly health: EngineHealth;
  onHealth(listener: (health: EngineHealth) => void): void;
}

/** Options of {@link Storage.moveShard}. */
export interface MoveOptions {
  /**
   * Throws ONLY_COPY if the shard has segments on its owner's own disk. Without this option, the owner silently ignores
   * such a request.
   */
  readonly refusePinned?: boolean;
}

export interface PolicyOptions {
  /**
   * Throws RULES_RISK_DATA if an existing topic would get a weaker engine, or would lose records because its rule no
   * longer applies.
   */
  readonly protectData?: boolean;
}

/** A node's storage: the adapter that brokers use, and the operations that only the server calls. */
export interface Storage extends StorageAdapter, Peer {
  status(): StorageStatus;
  /**
   * The status of this node's shards: those of one topic, which are opened if necessary, or all that are open.
   * @throws TOPIC_UNKNOWN
   */
  archiveStatus(topicName?: string): Promise<ArchiveStatus>;
  /**
   * Opens a topic's unrecoverable shards by giving up lost or damaged data. Call it only on an operator's explicit
   * request.
   * @returns the offset ranges given up.
   * @throws TOPIC_UNKNOWN, IO_ERROR, ...
   */
  acceptLosses(
    topicName: string,
  ): Promise<readonly { readonly shard: number; readonly base: number; readonly end: number }[]>;
  /**
   * Returns a shard for a request from another node, which has seen the shard's owner at `epoch`. If this node's view
   * is older, it waits up to a second for Meta to catch up.
   * @throws NOT_OWNER with the owner known to this node, TOPIC_UNKNOWN
   */
  shardFor(topicId: string, index: number, epoch: number): Promise<Shard>;
  /** Publishes this node's client listeners to the other nodes. */
  announce(listeners: readonly Listener[]): Promise<void>;
  /** `undefined` on a standalone node. */
  readonly cluster: ClusterOperator | undefined;
  /**
   * Asks the shard's owner to hand it over. The move is complete when `ownerOf` shows the new owner.
   * @throws INVALID_ARGUMENT if there is no such node, or no cluster
   */
  moveShard(topic: Topic, index: number, to: number, options?: MoveOptions): Promise<void>;
  /** The offsets of an open shard, or undefined. Opens nothing, so it suits callers that scan many shards. */
  offsetsInMemory(topic: Topic, index: number): ShardOffsets | undefined;
  /** What has been appended to a topic's shards on this node since they were opened. */
  appended(topic: Topic): Appended;
  /** The topic rules and defaults currently in effect. */
  readonly policy?: TopicPolicy;
  /**
   * Replaces the topic rules and defaults. In a cluster it only reports whether they match the cluster's.
   * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED, in which case nothing has changed
   */
  setPolicy(policy: TopicPolicy, options?: PolicyOptions): void;
  /** Like `setPolicy`, for all nodes of a cluster. They follow one policy regardless of their configurations. */
  sharePolicy(policy: TopicPolicy, options?: PolicyOptions): Promise<void>;
  /** Handles this node's part of a snapshot, whichever node takes it. */
  pauseForSnapshot?(request: PauseRequest): PauseAnswer;
  /** Call when the node is about to stop. Reads that are waiting for their turn proceed immediately. */
  release?(): void;
  /** @deprecated Use {@link release}. */
  letGo(): void;
  /** Refuses new appends (CLOSED), settles those in flight, seals open segments. */
  drain(): Promise<void>;
  /** Stops loops and watches. The engines stay open; whoever opened them must close them. */
  close(): Promise<void>;
}

export interface Appended {
  readonly records: number;
  readonly bytes: number;
}

/** For `/readyz` and `status`. */
export interface StorageStatus {
  readonly ready: boolean;
  /** What is wrong, for an operator: empty when all is well. */
  readonly problems: readonly StorageProblem[];
  /** Issues that need attention, although every topic is served. */
  readonly warnings?: readonly StorageProblem[];
  readonly engines: readonly { readonly instance: string; readonly use: string; readonly health: EngineHealth }[];
  readonly loops: readonly { readonly name: string; readonly lastProgressMs: number; readonly healthy: boolean }[];
}

export interface StorageProblem {
  readonly code:
    | StorageError['code']
    | 'ENGINE_UNHEALTHY'
    | 'LOOP_STUCK'
    | 'CLOCKS_DIFFER'
    | 'RULES_DIFFER'
    | 'ROLE_MISSING'
    | 'NODE_IMPAIRED'
    | 'NO_REDUNDANCY';
  readonly where: string;
  readonly detail: string;
}
