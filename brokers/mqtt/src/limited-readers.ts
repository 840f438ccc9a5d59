import { Access, DEFAULT_TENANT, filterMatches, type TopicMapping } from '@robustmq/broker-common';
import { AmqpPermissions, allowsTopicName, CatchAllNames, swapSeparators } from '@robustmq/broker-common/internal';
import type { AccessRule, BrokerContext } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';
import type { MqttSettings } from './settings.ts';

type Context = BrokerContext<MqttSettings>;

export function catchAllNames(ctx: Context, mapping: TopicMapping): CatchAllNames {
  const topic = mapping.catchAll;
  return new CatchAllNames({
    topic,
    mayHold: (one, filter) => mapping.mayHold(one, filter),
    hasLimitedReader: (name) => hasLimitedBridge(ctx, name) || hasLimitedUser(ctx, name, () => true),
    hasExcludedReader: (name) => name !== topic && hasLimitedUser(ctx, name, (user) => isExcluded(ctx, user, name)),
  });
}

function hasLimitedBridge({ config }: Context, name: string): boolean {
  return (config.bridges ?? [])
    .flatMap(({ mqttOnly, topics }) => (mqttOnly ? topics : []))
    .some(({ localPrefix, pattern, direction }) => direction !== 'in' && filterMatches(localPrefix + pattern, name));
}

/** Whether a rule or RabbitMQ permission may read the name in the catch-all topic, but not as a topic. */
function hasLimitedUser(
  { config, accessControl, authorizer }: Context,
  name: string,
  counts: (user: string) => boolean,
): boolean {
  for (const rule of accessControl?.rules() ?? [])
    if (isLimitedRead(rule, name, config.catchAll) && counts(rule.user)) return true;
  const permissions = AmqpPermissions.of(accessControl);
  const exchange = permissions?.mqttExchange;
  if (permissions === undefined || exchange === undefined) return false;
  return permissions.rows().some(({ user }) => {
    const own = permissions.get(user);
    const pattern = own?.in(exchange.vhost)?.read;
    if (pattern === undefined || !own?.matches(pattern, exchange.name)) return false;
    if (own.refusingKey('read', { ...exchange, routing: { key: swapSeparators(name), clientId: '' } }) !== undefined)
      return false;
    return (
      !wouldAllow(authorizer, { name: user, tenant: DEFAULT_TENANT }, 'read', { type: 'topic', name }) && counts(user)
    );
  });
}

function isExcluded({ accessControl }: Context, user: string, name: string): boolean {
  if (!(accessControl instanceof Access)) return false;
  const resource = { type: 'mqtt-topic', name, topics: () => [name], isMqttOnly: () => false } as const;
  const { allowed, rule } = accessControl.explain({ name: user, tenant: DEFAULT_TENANT }, 'read', resource);
  return !allowed && rule === undefined;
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
