import type { StorageAdapter } from '../adapter.ts';
import type { ArchiveStatus } from '../archive/status.ts';
import type { Listener } from '../broker.ts';
import type { ClusterOperator } from '../cluster/operator.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { StorageStatus } from '../engine/status.ts';
import type { EngineErasure } from '../engine.ts';
import type { Peer } from '../membership/peer.ts';
import type { DeleteOptions } from '../settings/hold.ts';
import type { TopicPolicy, TopicRule } from '../settings/policy.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { Appended } from '../shard/options.ts';
import type { Shard, ShardOffsets } from '../shard.ts';
import type { Topic, TopicOverrides } from '../topic.ts';
import type { AlterOptions } from '../topics/changes.ts';
import type { LayoutQuery, LayoutReport } from './layout/report.ts';
import type { StorageServices } from './services.ts';
import type { PauseRequest, PauseResponse } from './snapshot-pause.ts';

/** A node's storage: the adapter that brokers use, and the operations that only the server calls. */
export interface Storage extends StorageAdapter, Peer {
  status(): StorageStatus;
  /** Why this node cannot take part in its cluster. Unlike `status`, it ignores topics and stores that nodes share. */
  nodeProblems(): StorageStatus['problems'];
  /**
   * The status of this node's shards: those of one topic, which are opened if necessary, or all that are open.
   * @throws TOPIC_UNKNOWN
   */
  archiveStatus(topicName?: string): Promise<ArchiveStatus>;
  /** Where the records of this node's shards of the topic are, by tier and age. Opens the shards if necessary. */
  layout(topic: Topic, query: LayoutQuery): Promise<LayoutReport>;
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
  readonly policy: TopicPolicy;
  /**
   * Replaces the topic rules and defaults. In a cluster it only reports whether they match the cluster's.
   * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED, in which case nothing has changed
   */
  setPolicy(policy: TopicPolicy, options?: PolicyOptions): void;
  /** Like `setPolicy`, for all nodes of a cluster. They follow one policy regardless of their configurations. */
  sharePolicy(policy: TopicPolicy, options?: PolicyOptions): Promise<void>;
  /** Handles this node's part of a snapshot, whichever node takes it. */
  pauseForSnapshot(request: PauseRequest): PauseResponse;
  /** Call when the node is about to stop. Throttled reads that are waiting proceed immediately. */
  release(): void;
  /** Refuses new appends (CLOSED), settles those in flight, seals open segments. */
  drain(): Promise<void>;
  /** Stops loops and watches. The engines stay open; whoever opened them must close them. */
  close(): Promise<void>;
}

/** The storage as this repository's packages hold it. It may change in any release. */
export interface InternalStorage extends Storage {
  readonly services: StorageServices;
  /** For the parts of core that write chains themselves. */
  readonly environment: ShardEnvironment;
  alterTopic(name: string, changes: TopicOverrides, options?: AlterOptions): Promise<Topic>;
  deleteTopic(name: string, options?: DeleteOptions): Promise<void>;
  /** Has backups keep the last snapshot before a purge, which looks like any consumption to them. */
  notePurge(topic: Topic): Promise<void>;
  /** Also publishes the topics of this node's MQTT broker, each with the shards that its mappings ask for, or 0. */
  announce(listeners: readonly Listener[], mappedTopics?: ReadonlyMap<string, number>): Promise<void>;
  /** What a node has announced for the topic. */
  mappedShards(name: string): number | undefined;
  /** The rule that applies to a topic with this name and these annotations, whether or not it exists. */
  topicRule(name: string, annotations?: TopicOverrides['annotations']): TopicRule | undefined;
  /** Call this right after adding an instance to `StorageOptions.engines`, or removing one from it. */
  enginesChanged(added?: EngineInstance): void;
  /** Waits briefly until this node has learned that all nodes have the instance, so that it accepts topics on it. */
  waitForEngine(instance: string): Promise<void>;
  /** The first step of a stop. A node with many shards gives them to other brokers, for about `timeoutMs` at most. */
  handOverInBatches(timeoutMs: number, batchShards?: number): Promise<void>;
  /** Undefined unless the instance is open and its engine can leave deleted data in the store. */
  erasureOf(instance: string): EngineErasure | undefined;
  /** The deleted bytes that are still in an instance's store. Undefined if {@link erasureOf} is. */
  unerasedBytes(instance: string): Promise<number | undefined>;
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
   * longer applies. TOPIC_PROTECTED is thrown regardless.
   */
  readonly protectData?: boolean;
}
