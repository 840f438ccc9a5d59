import { Access, type AmqpVerdict } from '@robustmq/broker-common/internal/access';
import type { BrokerContext, Principal, Resource } from '@robustmq/core';
import type { MqttSettings } from './settings.ts';

/** What a user who relies on RabbitMQ permissions lacks for an MQTT name. Undefined for other users. */
export function amqpRefusal(
  { accessControl: access, config }: BrokerContext<MqttSettings>,
  principal: Principal,
  operation: 'read' | 'write',
  resource: Resource,
): string | undefined {
  const user = Access.of(access)?.store.amqp.get(principal.name);
  if (user === undefined || !(access instanceof Access)) return undefined;
  const { allowed, rule, permission }: AmqpVerdict = access.explain(principal, operation, resource);
  if (allowed || rule !== undefined) return undefined;
  const { amqpVirtualHost: vhost, catchAll, mappings } = config;
  if (permission !== undefined) {
    const what = `the ${permission.right} pattern of the user's ${permission.isForRoutingKeys ? 'topic ' : ''}permission`;
    const names = operation === 'read' ? 'amq.topic or the queue mqtt-subscription-CLIENTIDqos1' : 'amq.topic';
    return `${what} does not match ${permission.isForRoutingKeys ? 'this name' : names}`;
  }
  if (vhost !== undefined && user.in(vhost) !== undefined)
    return 'RabbitMQ permissions do not cover $SYS or a name that a topic has, which need an access rule';
  if (access.hasMqttRights(principal, [catchAll, ...mappings.map(({ topic }) => topic)])) return undefined;
  return 'RabbitMQ permissions apply to MQTT only if brokers.mqtt.amqpVirtualHost names their virtual host';
}
