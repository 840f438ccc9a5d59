import { DEFAULT_TENANT, filterMatches } from '@robustmq/broker-common';
import { AmqpPermissions, allowsTopicName, swapSeparators } from '@robustmq/broker-common/internal';
import type { AccessRule, BrokerContext } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';
import type { MqttSettings } from './settings.ts';

/** Whether a bridge, rule or RabbitMQ permission may read the name in the catch-all topic, but not as a topic. */
export function hasLimitedReader(
  { config, accessControl, authorizer }: BrokerContext<MqttSettings>,
  name: string,
): boolean {
  for (const { mqttOnly, topics } of config.bridges ?? [])
    if (
      mqttOnly &&
      topics.some(
        ({ localPrefix, pattern, direction }) => direction !== 'in' && filterMatches(localPrefix + pattern, name),
      )
    )
      return true;
  for (const rule of accessControl?.rules() ?? []) if (isLimitedRead(rule, name, config.catchAll)) return true;
  const permissions = AmqpPermissions.of(accessControl);
  const exchange = permissions?.mqttExchange;
  if (permissions === undefined || exchange === undefined) return false;
  return permissions.rows().some(({ user }) => {
    const own = permissions.get(user);
    const pattern = own?.in(exchange.vhost)?.read;
    if (pattern === undefined || !own?.matches(pattern, exchange.name)) return false;
    if (own.refusingKey('read', { ...exchange, routing: { key: swapSeparators(name), clientId: '' } }) !== undefined)
      return false;
    return !wouldAllow(authorizer, { name: user, tenant: DEFAULT_TENANT }, 'read', { type: 'topic', name });
  });
}

function isLimitedRead(rule: AccessRule, name: string, catchAll: string): boolean {
  if (rule.effect !== 'allow' || (rule.operation !== 'read' && rule.operation !== 'all')) return false;
  if (rule.resource === 'topic') return allowsTopicName(rule.name, catchAll) && !allowsTopicName(rule.name, name);
  // a placeholder for any user or client id does not count, or `%c/#` would keep every new topic from being shared
  return (
    rule.mqttOnly === true &&
    filterMatches(
      rule.name.replaceAll('%u', () => rule.user),
      name,
    )
  );
}
