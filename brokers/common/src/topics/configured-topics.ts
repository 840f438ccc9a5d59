/** What the operator's configuration says about a topic. It applies whichever client creates that topic. */
import type { StorageAdapter, TopicOverrides, TopicRule } from '@robustmq/core';
import { type InternalStorage, servicesOf } from '@robustmq/core/internal';

/** The prefix of the topic names that the AMQP broker derives from a virtual host and a queue. */
export const DERIVED_PREFIX = 'amqp-';

/** The topics that MQTT is configured to use, each with the shards that its mappings ask for, or 0. */
class MappedTopics extends Map<string, number> {}

interface Mapping {
  readonly catchAll: string;
  readonly rules: readonly { readonly topic: string; readonly shards?: number }[];
}

interface TopicConfiguration {
  /** It is MQTT's catch-all topic, or the target of a mapping. */
  readonly isMapped: boolean;
  readonly mappedShards: number | undefined;
  /** The matching rule. A name that is derived from a queue's counts only rules that are written for such names. */
  readonly rule: TopicRule | undefined;
  /** Undefined if the configuration leaves the count to the protocol that creates the topic. */
  readonly shards: number | undefined;
  /** The operator has chosen how long its records are kept, or accepted the default by mapping it. */
  readonly hasRetention: boolean;
  /** It is set up for several readers, so its records do not belong to a queue. */
  readonly isShared: boolean;
  /** The same for a queue that expires or deletes itself. A rule with a wildcard would leave its topic behind. */
  readonly sharesTemporary: boolean;
}

export function configurationOf(
  storage: StorageAdapter & Partial<Pick<InternalStorage, 'topicRule' | 'mappedShards'>>,
  name: string,
  annotations?: TopicOverrides['annotations'],
): TopicConfiguration {
  const own = servicesOf(storage).get(MappedTopics);
  // a node without the MQTT broker learns the mappings from the other nodes
  const mapped = own === undefined ? storage.mappedShards?.(name) : own.get(name);
  const isMapped = mapped !== undefined;
  const isDerived = name.startsWith(DERIVED_PREFIX);
  const matching = storage.topicRule?.(name, annotations);
  const rule = isDerived && !matching?.match.startsWith(DERIVED_PREFIX) ? undefined : matching;
  // a pattern such as `*` names no topic: like the defaults, it also matches every work queue
  const named = /[a-z\d]/i.test(rule?.match ?? '') ? rule?.overrides : undefined;
  const hasRetention = isMapped || (named?.retention?.ms ?? named?.retention?.bytes ?? undefined) !== undefined;
  const usualShards = isMapped || (named && !isDerived) ? storage.topicDefaults.settings.shards : undefined;
  const isShared = hasRetention || (named?.shards ?? 1) > 1 || (named?.cleanup ?? 'delete') !== 'delete';
  return {
    isMapped,
    mappedShards: mapped || undefined,
    rule,
    shards: mapped || (rule?.overrides.shards ?? usualShards),
    hasRetention,
    isShared,
    sharesTemporary: isMapped || (isShared && !/[*?]/.test(rule?.match ?? '')),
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
  const topics = servicesOf(storage).get(MappedTopics) ?? new MappedTopics();
  servicesOf(storage).set(MappedTopics, topics);
  for (const [name, shards] of mappedTopicsOf(mapping)) topics.set(name, Math.max(shards, topics.get(name) ?? 0));
  return topics;
}

export function isReservedTopic(storage: StorageAdapter, name: string): boolean {
  return servicesOf(storage).get(MappedTopics)?.has(name) === true;
}
