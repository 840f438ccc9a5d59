import type { StorageAdapter } from '@robustmq/core';
import { NO_MQTT_NAME } from '../../topics/name-claims.ts';
import { hasMqttName, type RuleSet } from './rule-set.ts';

/**
 * Keeps the topics that `next` no longer maps from taking the MQTT name of their spelling, which would put that name
 * out of the reach of wildcard rules and bridges. A topic that is older than its mapping gets its name back.
 * @param older the ids of those topics
 * @throws as `alterTopic`
 */
export async function leaveUnnamed(
  storage: StorageAdapter,
  rules: RuleSet,
  older: readonly string[],
  next: RuleSet,
): Promise<void> {
  for (const name of rules.topics.difference(next.topics)) {
    const topic = storage.topic(name);
    if (topic === undefined || older.includes(topic.id) || topic.mirror !== undefined) continue;
    if (hasMqttName(topic) && rules.isNamedByKey(name)) await storage.alterTopic(name, { annotations: NO_MQTT_NAME });
  }
}
