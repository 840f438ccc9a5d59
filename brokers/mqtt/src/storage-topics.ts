import { hasWildcard, type TopicMapping } from '@robustmq/broker-common';
import { leavesMqttName, type MqttResource, mayNameTopic } from '@robustmq/broker-common/internal';
import type { Resource, StorageAdapter, Topic } from '@robustmq/core';

/** The topics that a name is written to, or that a filter reads from. Access rules may refer to them. */
export function storageTopicsFor(name: string, mapping: TopicMapping, storage: StorageAdapter): string[] {
  if (!hasWildcard(name)) return [mapping.destination(name, (topic) => storage.topic(topic)?.internal === false).topic];
  const existing = [...storage.topics()].filter((topic) => mapping.mayHold(topic, name)).map((topic) => topic.name);
  return [...new Set([...mapping.configured(name), ...existing])];
}

/** Whether a name or filter reaches topics only through mappings and the catch-all, and none by the topic's name. */
export function isMqttOnly(name: string, mapping: TopicMapping, storage: StorageAdapter): boolean {
  if (!mayNameTopic(name)) return true;
  if (hasWildcard(name)) return storageTopicsFor(name, mapping, storage).length === mapping.configured(name).length;
  const { topic, isMapped } = mapping.destination(name, (each) => storage.topic(each)?.internal === false);
  return isMapped ?? topic !== name;
}

/** Also admits users of MQTT's own topics to a name that a topic has left to them. Deliveries need {@link sourceOf}. */
export function withLeftName(resource: MqttResource, storage: StorageAdapter): MqttResource {
  return leavesMqttName(storage.topic(resource.name)) ? { ...resource, isMqttOnly: () => true } : resource;
}

/**
 * A topic's name can have messages both in that topic and in the catch-all topic, and a user may have rights to only
 * one of them. Returns what a message from `topic` needs, or undefined if the right to its name is enough.
 */
export function sourceOf(
  name: string,
  topic: Topic,
  mapping: TopicMapping,
  storage: StorageAdapter,
): Resource | undefined {
  const isCatchAll = topic.name === mapping.catchAll;
  if (isCatchAll ? storage.topic(name) === undefined : !leavesMqttName(topic)) return undefined;
  if (mapping.rules.some((rule) => rule.topic === topic.name)) return undefined;
  return { type: 'mqtt-topic', name, topics: () => [topic.name], isMqttOnly: () => isCatchAll };
}
