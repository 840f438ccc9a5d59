import type { StorageAdapter } from '@robustmq/core';
import { NO_MQTT_NAME } from '../../topics/name-claims.ts';
import type { Offsets } from './period.ts';
import { hasMqttName, type RuleSet } from './rule-set.ts';

/**
 * Keeps the topics that `next` no longer maps from taking the MQTT name of their spelling, which would put that name
 * out of the reach of wildcard rules and bridges. A topic that is older than its mapping gets its name back.
 * @param older where the topics ended that existed before `rules`
 * @throws as `alterTopic`
 */
export async function leaveUnnamed(
  storage: StorageAdapter,
  rules: RuleSet,
  older: Offsets,
  next: RuleSet,
): Promise<void> {
  for (const name of rules.topics.difference(next.topics)) {
    const topic = storage.topic(name);
    if (topic === undefined || topic.id in older || topic.mirror !== undefined) continue;
    if (hasMqttName(topic) && rules.isNamedByKey(name)) await storage.alterTopic(name, { annotations: NO_MQTT_NAME });
  }
}
