/** What the operator's configuration says about a topic. It applies whichever client creates that topic. */

import type { StorageAdapter, TopicOverrides, TopicSettings } from '@robustmq/core';
import { isRetentionWritten } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import { brokerServicesOf } from '../services/broker-services.ts';

/** The prefix of the topic names that the AMQP broker derives from a virtual host and a queue. */
export const DERIVED_PREFIX = 'amqp-';

interface Mapping {
  readonly catchAll: string;
  readonly rules: readonly { readonly topic: string; readonly shards?: number }[];
}

interface TopicConfiguration {
  /** It is MQTT's catch-all topic, or the target of a mapping. */
  readonly isMapped: boolean;
  readonly mappedShards: number | undefined;
  /** A mapping or a rule other than `*` applies to it. */
  readonly isNamed: boolean;
  /** From its mapping, its rule or the defaults. */
  readonly shards: number;
  /** It is mapped, or its rule or the defaults give a count. */
  readonly hasShards: boolean;
  readonly cleanup: TopicSettings['cleanup'];
  /** Its rule or the defaults say how long records are kept, or the operator has accepted the default by mapping it. */
  readonly hasRetention: boolean;
  /** It is set up for several readers, so its records do not belong to a queue. */
  readonly isShared: boolean;
  /** The same for a queue that expires or deletes itself. The defaults or a wildcard would leave its topic behind. */
  readonly sharesTemporary: boolean;
}

export function configurationOf(
  storage: StorageAdapter & Partial<Pick<InternalStorage, 'topicRule' | 'mappedShards'>>,
  name: string,
  annotations?: TopicOverrides['annotations'],
): TopicConfiguration {
  const own = brokerServicesOf(storage).mappedTopics;
  // a node without the MQTT broker learns the mappings from the other nodes
  const mapped = own === undefined ? storage.mappedShards?.(name) : own.get(name);
  const isMapped = mapped !== undefined;
  const rule = storage.topicRule?.(name, annotations);
  const { shards, retention } = rule?.overrides ?? {};
  const { settings: defaults } = storage.topicDefaults;
  const cleanup = rule?.overrides.cleanup ?? defaults.cleanup;
  const hasRetention =
    isMapped ||
    (retention?.ms ?? retention?.bytes ?? undefined) !== undefined ||
    isRetentionWritten({ settings: defaults, origins: { 'retention.ms': 'default' } }) ||
    defaults.retention.bytes >= 0;
  const isShared = hasRetention || (shards ?? 1) > 1 || cleanup !== 'delete';
  return {
    isMapped,
    mappedShards: mapped || undefined,
    isNamed: isMapped || (rule !== undefined && rule.match !== '*'),
    shards: mapped || (shards ?? defaults.shards),
    hasShards: isMapped || (shards ?? undefined) !== undefined || defaults.shards > 1,
    cleanup,
    hasRetention,
    isShared,
    sharesTemporary: isMapped || (isShared && !/[*?]/.test(rule?.match ?? '*')),
  };
}

/** If mappings disagree about a topic's shards, the highest count applies. */
export function mappedTopicsOf({ catchAll, rules }: Mapping): Map<string, number> {
  const topics = new Map([[catchAll, 0]]);
  for (const { topic, shards = 0 } of rules) topics.set(topic, Math.max(shards, topics.get(topic) ?? 0));
  return topics;
}

/** Records the topics of an MQTT broker of this node, which may not exist yet. @returns those of all such brokers */
export function reserveTopics(storage: StorageAdapter, mapping: Mapping): ReadonlyMap<string, number> {
  const services = brokerServicesOf(storage);
  services.mappedTopics ??= new Map();
  const topics = services.mappedTopics;
  for (const [name, shards] of mappedTopicsOf(mapping)) topics.set(name, Math.max(shards, topics.get(name) ?? 0));
  return topics;
}

/** Whether this node has an MQTT broker, which may still be opening. */
export function runsMqtt(storage: StorageAdapter): boolean {
  return brokerServicesOf(storage).mappedTopics !== undefined;
}

export function isReservedTopic(storage: StorageAdapter, name: string): boolean {
  return brokerServicesOf(storage).mappedTopics?.has(name) === true;
}
