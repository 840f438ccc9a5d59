/** Topics in which brokers keep their own state. */

import { ALL_INTERNAL_TOPICS, type InternalTopic, isHeldTopic } from '../broker/internal-names.ts';
import type { EngineInfo } from '../engine/instance.ts';
import { NO_ARCHIVE, type Topic, type TopicOverrides } from '../topic.ts';

/** The names of Kafka's own internal topics. They are reserved, because tools treat them as internal. */
const KAFKA_INTERNAL_TOPICS = ['__consumer_offsets', '__transaction_state'];
const RESERVED: ReadonlySet<string> = new Set([...ALL_INTERNAL_TOPICS, ...KAFKA_INTERNAL_TOPICS]);

/**
 * True for names that clients may not create or write to. All other names are available to users, even those that start
 * with `__`.
 */
export function isInternal(name: string): boolean {
  return RESERVED.has(name) || isHeldTopic(name);
}

/** These topics hold copies of users' messages, so they accept batches up to the engine's limit. */
const TOPICS_WITH_USER_MESSAGES: ReadonlySet<InternalTopic> = new Set(['__retained', '__later', '__robust.rocketmq']);

/**
 * Topics that consumers must write to in order to read, so they may use reserved disk space. The RocketMQ broker writes
 * no half (uncommitted) messages to its topic while the disk is full.
 */
const CONSUMER_STATE_TOPICS: ReadonlySet<string> = new Set<InternalTopic>([
  '__groups',
  '__transactions',
  '__sessions',
  '__queues',
  '__robust.rocketmq',
]);

/** Returns the segment option that allows use of the engine's reserved space, if the topic is entitled to it. */
export function reserveFor({ name, internal }: Topic): { readonly mayUseReserve?: true } {
  return internal && CONSUMER_STATE_TOPICS.has(name) ? { mayUseReserve: true } : {};
}

export const DEFAULT_INTERNAL_SHARDS = 16;
/** The id of a delayed message has at most two digits for its shard of `__later`. */
export const MAX_INTERNAL_SHARDS = 100;

/**
 * The shard count of the internal topics that exist, which new ones adopt. Different counts are harmless, because keys
 * are routed by the count of their own topic.
 */
export function existingInternalShards(topic: (name: string) => Topic | undefined): number | undefined {
  const counts = ALL_INTERNAL_TOPICS.flatMap((name) => topic(name)?.shards ?? []);
  return counts.length === 0 ? undefined : Math.max(...counts);
}

const TOMBSTONE_MS = 60_000;
/** Lag monitors read the tombstones of `__groups`, and Kafka keeps those for a day. */
export const GROUP_TOMBSTONE_MS = 86_400_000;

/** Everything is set on the topic itself, so that rules written for users' topics cannot change it. */
export function internalSettings(name: InternalTopic, engine: string, maxBatchBytes: number): TopicOverrides {
  return {
    engine,
    engineSettings: {},
    retention: { ms: -1, bytes: -1 },
    // startup reads about two segments per shard, however little live data there is: 128 MiB in total, about 2 s
    segment: { bytes: 4 * 1024 * 1024, ms: 24 * 60 * 60 * 1000 },
    cleanup: 'compact',
    deleteRetentionMs: name === '__groups' ? GROUP_TOMBSTONE_MS : TOMBSTONE_MS,
    minCompactionLagMs: 0,
    minDirtyRatio: 0.5,
    maxMessageBytes: TOPICS_WITH_USER_MESSAGES.has(name) ? maxBatchBytes : Math.min(1024 * 1024, maxBatchBytes),
    archive: { to: NO_ARCHIVE },
    ...(isHeldTopic(name) && { shards: 1, cleanup: 'delete', maxMessageBytes: maxBatchBytes }),
  };
}

/**
 * Chooses the engine for internal topics. On a standalone node it is a local-file instance if there is one, or else the
 * default engine. In a cluster it is an engine that every node can reach, so that the state survives the loss of a
 * node.
 */
export function internalEngine(
  engines: ReadonlyMap<string, EngineInfo>,
  defaultEngine: string,
  isCluster = false,
): string {
  const isShared = ({ capabilities }: EngineInfo): boolean =>
    capabilities.placement === 'cluster' && capabilities.append;
  const all = isCluster ? [...engines.values()].filter(isShared) : [];
  // groups and sessions wait for these writes, so prefer replicated disks to an object store
  const shared = all.find(({ capabilities }) => capabilities.durability === 'quorum') ?? all[0];
  if (shared !== undefined) return shared.name;
  const isLocalFile = (name: string): boolean => engines.get(name)?.definition.name === 'local-file';
  return isLocalFile(defaultEngine) ? defaultEngine : ([...engines.keys()].find(isLocalFile) ?? defaultEngine);
}

/** Whether Kafka Streams deletes the topic's records as soon as it has processed them. */
export function isPurgedByStreams(name: string): boolean {
  return /-(repartition|subscription-(registration|response)-topic)$|-SUBSCRIPTION-[A-Z]+-\d+-topic$/.test(name);
}
