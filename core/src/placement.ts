/** What a broker may ask about the nodes and engines behind its shards. Reading and writing need none of it. */

import type { NodeTraits } from './broker/roles.ts';
import type { Topic } from './topic.ts';

export interface StoragePlacement {
  // ---- nodes

  /** The live nodes of the cluster, including this one. Empty on a standalone node. */
  nodes(): readonly ClusterNode[];
  /**
   * True while this node is cut off from the rest of its cluster: the others reach Meta or each other, and this node
   * does not. Brokers should send their clients to other nodes. Cheap enough to call for every request.
   */
  isIsolated(): boolean;
  /**
   * Whether the cluster's format is at least this one, so that every node can handle what came with it. Cheap enough to
   * call for every request. Once true, it stays true.
   */
  hasFormat(format: number): boolean;

  // ---- engines

  /** Whether the users' topics are on more than one engine instance. The answer may be a second old. */
  hasMixedEngines(): boolean;
  /** Whether the topic's engine stores new records where any node can read them, rather than only on the owner. */
  outlivesNode(topic: Topic): boolean;
  /** How the topic's new records are replicated, according to this node's local state. */
  replicationOf(topic: Pick<Topic, 'settings'>): TopicReplication;
  /** The highest `maxMessageBytes` that the topic's engine and archive allow. */
  maxBatchBytes(topic: Topic): number;
  /** Whether the topic's engine loses its records when the process ends. */
  isVolatile(topic: Topic): boolean;
  /** Whether the topic's engine or one of its tiers writes manifests. */
  isArchived(topic: Topic): boolean;
  /** Whether the topic's engine on this node reports that it is full. */
  isFull(topic: Topic): boolean;
  /** How much of these topics is stored on each engine instance of the node. Opens no shard. */
  stored(topics: readonly Topic[]): Promise<readonly StoredOnInstance[]>;
  /**
   * Like `stored`, for all shards that this node owns. It is cheap enough for every scrape: the sizes of shards that
   * are not open are read from Meta once and cached for up to ten minutes.
   */
  storedOnOwnShards(): Promise<readonly StoredOnInstance[]>;
}

export interface ClusterNode extends NodeTraits {
  readonly id: number;
  /** True if the node has no connection to other nodes, although clients may still reach it. */
  readonly isCutOff?: boolean;
  /** The addresses that clients connect to, keyed by the listener's setting, such as `brokers.kafka`. */
  readonly listeners: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

export interface TopicReplication {
  /** The nodes that may own a shard, whether they are up or not, in ascending order. */
  readonly brokers: readonly number[];
  /** How many copies the engine keeps. Infinity: a store such as S3 replicates by itself. */
  readonly copies: number;
  /** How many of them can be written now. */
  readonly healthyCopies: number;
}

export interface StoredOnInstance {
  readonly instance: string;
  /**
   * A shard is listed under every instance that stores part of it. An empty shard is listed under its topic's instance.
   */
  readonly shards: { readonly topic: Topic; readonly shard: number; readonly bytes: number }[];
}
