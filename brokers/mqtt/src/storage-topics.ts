import { hasWildcard, type TopicMapping } from '@robustmq/broker-common';
import { mayNameTopic } from '@robustmq/broker-common/internal';
import type { StorageAdapter } from '@robustmq/core';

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
