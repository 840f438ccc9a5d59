/** Finds what uses an MQTT name in the catch-all topic, so that a new topic does not take the name away. */
import { Access, allowsTopicName, reachesNamedTopic } from '@robustmq/broker-common/internal/access';
import { DEFAULT_TENANT, filterMatches, swapSeparators } from '@robustmq/broker-common/internal/topics';
import type { AccessRule, BrokerContext } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { namedTopicsOf } from './bridges/mqtt-only.ts';
import type { Retained } from './retained.ts';
import type { SessionHost } from './session/session-host.ts';
import type { MqttSettings } from './settings.ts';

type Context = BrokerContext<MqttSettings>;

interface Stores {
  readonly sessions: Pick<SessionHost, 'subscribedNames'>;
  readonly retained: Pick<Retained, 'find'>;
}

/** Below the timeout of a call from another node. */
const TIMEOUT_MS = 2000;
const RIGHTS = ['read', 'write'] as const;

/** Names no user or client id, because the creator of a topic may have no right to list those. */
export async function userOfName(ctx: Context, stores: Stores, name: string): Promise<string | undefined> {
  if (hasLimitedRule(ctx, name)) return 'an access rule';
  if (hasLimitedPermission(ctx, name)) return 'a RabbitMQ permission';
  if (hasLimitedBridge(ctx, name)) return 'a bridge';
  // subscriptions and retained messages follow a name into its topic, so a store that is down need not stop anyone
  const stored = storedUserOf(stores, name).catch(() => undefined);
  return (await settlesWithin(ctx.clock, TIMEOUT_MS, stored)) ? await stored : undefined;
}

/** Whether a rule allows the name in the catch-all topic, but would not allow it in a topic of that name. */
function hasLimitedRule({ config, accessControl: access }: Context, name: string): boolean {
  const isUser = access instanceof Access && access.hasUser(name);
  const isLimited = (rule: AccessRule): boolean => {
    if (rule.effect !== 'allow' || !['read', 'write', 'all'].includes(rule.operation)) return false;
    if (rule.resource === 'topic')
      return allowsTopicName(rule.name, config.catchAll) && !allowsTopicName(rule.name, name);
    // `%c` matches nothing here, or `%c/#` would use every name
    const filter = rule.name.replaceAll('%u', () => (rule.user === '*' && isUser ? name : rule.user));
    return rule.resource === 'mqtt-topic' && !reachesNamedTopic(rule) && filterMatches(filter, name);
  };
  return [...access.rules()].some(isLimited);
}

/** The same for a permission in `amqpVirtualHost`. */
function hasLimitedPermission({ accessControl, authorizer }: Context, name: string): boolean {
  const permissions = Access.of(accessControl)?.store.amqp;
  const exchange = permissions?.mqttExchange;
  if (permissions === undefined || exchange === undefined) return false;
  const target = { ...exchange, routing: { key: swapSeparators(name), clientId: '' } };
  return permissions.rows().some(({ user }) =>
    RIGHTS.some((right) => {
      const own = permissions.get(user);
      const pattern = own?.in(exchange.vhost)?.[right];
      if (pattern === undefined || !own?.matches(pattern, exchange.name)) return false;
      if (own.refusingKey(right, target) !== undefined) return false;
      return !authorizer.wouldAllow({ name: user, tenant: DEFAULT_TENANT }, right, { type: 'topic', name });
    }),
  );
}

function hasLimitedBridge({ config }: Context, name: string): boolean {
  return (config.bridges ?? []).some(
    (bridge) =>
      bridge.topics.some(({ localPrefix, pattern }) => filterMatches(localPrefix + pattern, name)) &&
      !namedTopicsOf(bridge).has(name),
  );
}

async function storedUserOf({ sessions, retained }: Stores, name: string): Promise<string | undefined> {
  // a bridge is configured before its topics exist, and is judged by its patterns
  if ((await sessions.subscribedNames(new Set([name]))).length > 0) return 'a persistent session';
  for await (const _ of retained.find(name)) return 'a retained message';
  return undefined;
}
