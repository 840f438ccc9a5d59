import { filterMatches } from '@robustmq/broker-common';
import { AmqpPermissions, allowsTopicName } from '@robustmq/broker-common/internal';
import type { AccessRule, BrokerContext } from '@robustmq/core';
import type { MqttSettings } from './settings.ts';

/** Whether a bridge, rule or RabbitMQ permission may read the name in the catch-all topic, but not as a topic. */
export function hasLimitedReader({ config, accessControl }: BrokerContext<MqttSettings>, name: string): boolean {
  for (const { mqttOnly, topics } of config.bridges ?? [])
    if (mqttOnly && topics.some(({ localPrefix, pattern }) => filterMatches(localPrefix + pattern, name))) return true;
  for (const rule of accessControl?.rules() ?? []) if (isLimitedRead(rule, name, config.catchAll)) return true;
  const rows = config.amqpVirtualHost === undefined ? [] : (AmqpPermissions.of(accessControl)?.rows() ?? []);
  return rows.some(({ permissions }) => permissions.some(({ vhost }) => vhost === config.amqpVirtualHost));
}

function isLimitedRead(rule: AccessRule, name: string, catchAll: string): boolean {
  if (rule.effect !== 'allow' || (rule.operation !== 'read' && rule.operation !== 'all')) return false;
  if (rule.resource === 'topic') return allowsTopicName(rule.name, catchAll) && !allowsTopicName(rule.name, name);
  // a first level with a user name or client id may match any name
  return rule.mqttOnly === true && filterMatches(rule.name.replace(/^[^/]*%[uc][^/]*/, '+'), name);
}
