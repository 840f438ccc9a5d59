/**
 * Applies RabbitMQ's permissions to MQTT names, as its MQTT plug-in does. They only add to what rules and the role
 * allow, and never reach a topic by its own name.
 */
import type { Operation, Principal, Resource } from '@robustmq/core';
import { filterCovers, swapSeparators } from '../../topics/mqtt-names.ts';
import { DEFAULT_TENANT } from '../../topics/tenancy.ts';
import type { AccessStore } from '../access-store.ts';
import { type AmqpVerdict, decideByPattern, RIGHTS } from './decide.ts';
import type { AmqpAuthor, AmqpTarget } from './resource.ts';
import type { UserPermissions } from './user-permissions.ts';

export interface MqttResource extends Extract<Resource, { readonly type: 'mqtt-topic' }> {
  /** The client's subscriptions, by filter. A topic permission that matches a filter allows all its names. */
  readonly filters?: ReadonlyMap<string, unknown> | undefined;
}

/** Undefined if no permission applies. `principal.amqp` is the exchange that an AMQP client has published to. */
export function decideMqtt(
  store: AccessStore,
  principal: AmqpAuthor,
  operation: Operation,
  resource: MqttResource,
): AmqpVerdict | undefined {
  // the first message creates MQTT's own topic
  const right = operation === 'create' ? 'write' : operation;
  const [user, exchange] = [store.amqp.get(principal.name), store.amqp.mqttExchange];
  if (user === undefined || exchange === undefined || (right !== 'write' && right !== 'read')) return undefined;
  if (/^\$SYS(\/|$)/.test(resource.name) || resource.isMqttOnly?.() !== true) return undefined;
  const verdict = decideOnMqttExchange(store, principal, right);
  // the AMQP broker has checked the routing keys of its own clients
  if (verdict?.allowed !== true || principal.amqp !== undefined) return verdict;
  if (user.row.topicPermissions.length === 0) return verdict;
  const refusing = (name: string): string | undefined => {
    const routing = { key: swapSeparators(name).replaceAll('+', '*'), clientId: principal.clientId };
    return user.refusingKey(right, { ...exchange, routing });
  };
  const pattern = refusing(resource.name);
  if (pattern === undefined) return verdict;
  for (const filter of resource.filters?.keys() ?? [])
    if (filterCovers(filter, resource.name) && refusing(filter) === undefined) return verdict;
  return { allowed: false, permission: { right, pattern, isForRoutingKeys: true } };
}

/** Whether the permission allows publishing or subscribing at all. Undefined if there is none in MQTT's vhost. */
export function decideOnMqttExchange(
  store: AccessStore,
  principal: AmqpAuthor,
  right: 'write' | 'read',
): AmqpVerdict | undefined {
  const [user, exchange] = [store.amqp.get(principal.name), store.amqp.mqttExchange];
  if (exchange === undefined || user?.in(exchange.vhost) === undefined || principal.tenant !== DEFAULT_TENANT)
    return undefined;
  const byRules = store.ruleBook.decide(principal, 'none', right, { type: 'topic', name: exchange.topic });
  if (byRules.rule?.effect === 'deny') return byRules;
  const verdict = decideByPattern(user, right, principal.amqp ?? exchange);
  return verdict.allowed && right === 'read' ? (queueRefusal(user, principal, exchange) ?? verdict) : verdict;
}

/** RabbitMQ declares, binds and consumes a queue for each subscriber and QoS. Here, either of the two is enough. */
function queueRefusal(user: UserPermissions, { clientId = '' }: Principal, host: AmqpTarget): AmqpVerdict | undefined {
  const refusalFor = (qos: number): AmqpVerdict | undefined => {
    const queue = { ...host, name: `mqtt-subscription-${clientId}qos${qos}` };
    return RIGHTS.map((right) => decideByPattern(user, right, queue)).find(({ allowed }) => !allowed);
  };
  return refusalFor(0) && refusalFor(1);
}
