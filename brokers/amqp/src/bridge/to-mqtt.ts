import { DELAY_HEADERS } from '@robustmq/broker-common/internal/delayed';
import type { Bridge, BridgeCopy, Message as MqttMessage } from '@robustmq/broker-common/internal/mqtt';
import { isStorageError, RobustError } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { type Catalog, DEFAULT_HOST, type KnownExchange } from '../topology/catalog.ts';
import { asAmqpError } from '../topology/refusals.ts';
import { authorOf } from '../topology/rights.ts';
import type { PublishingClient, RoutedMessage } from '../topology/routed.ts';
import { toMqtt } from './convert.ts';
import { withoutQueueOn } from './from-mqtt.ts';
import { swapSeparators, TOPIC_EXCHANGE } from './names.ts';

/** Adds MQTT to the destinations of a message that was routed through `amq.topic`. */
export function addMqtt(
  bridge: Bridge,
  catalog: Catalog,
  client: PublishingClient,
  routed: RoutedMessage,
  passed: ReadonlySet<KnownExchange>,
): RoutedMessage {
  const exchange = client.vhost === bridge.virtualHost ? client.host.exchanges.get(TOPIC_EXCHANGE) : undefined;
  if (exchange === undefined || !passed.has(exchange)) return routed;
  const name = swapSeparators(routed.message.routingKey);
  if (/\p{Surrogate}/u.test(name) || !bridge.mqtt.accepts(name)) return routed;
  // a permission is needed only for the exchange that the message was published to
  const [first = exchange] = passed;
  const { amqp } = first.resource;
  const topic = bridge.mqtt.topicOf(name);
  // The MQTT topic is also a queue's backing topic, so a copy would enter that queue even without a binding.
  const queue = topic === name ? catalog.host(DEFAULT_HOST)?.queues.get(name) : undefined;
  if (queue?.topicName === topic && queue.identity.node === undefined) return routed;

  const delayMs = routed.delay?.msTo(exchange) ?? 0;
  const message = withDelay(toMqtt(routed.message, name, client.ctx.clock.wall()), delayMs);
  let copy: BridgeCopy | undefined;
  const author = delayMs > 0 ? { ...authorOf(client.ctx, 'message', client.principal, amqp), amqp } : undefined;
  const prepared = bridge.mqtt.prepare(message, { ...client.principal, amqp }, author).then(
    (checked) => (copy = checked),
    (error: unknown) => Promise.reject(toPublishError(error, name, client)),
  );
  const checks = Promise.all([routed.checks, prepared]);
  checks.catch(() => {}); // the error is reported when the message reaches the head of the publish queue
  return {
    ...routed,
    queues: withoutQueueOn(topic, routed.queues),
    checks,
    // called only after `checks` has resolved
    toMqtt: (sink, token) => copy?.store((error) => sink.published(token, error === undefined ? 'stored' : 'refused')),
  };
}

function withDelay(message: MqttMessage, delayMs: number): MqttMessage {
  if (delayMs <= 0) return message;
  const { user = [] } = message.properties;
  return { ...message, properties: { ...message.properties, user: [...user, [DELAY_HEADERS.delay, String(delayMs)]] } };
}

/** A permanent error closes the channel; a retryable error becomes a nack. */
function toPublishError(error: unknown, name: string, { user }: PublishingClient): Error {
  if (!isStorageError(error)) return asAmqpError(error);
  if (error.cause instanceof RobustError && error.cause.code === 'NOT_AUTHORIZED')
    return new AmqpError('ACCESS_REFUSED', `access to MQTT topic '${name}' refused for user '${user}'`);
  return error.retryable ? error : new AmqpError('PRECONDITION_FAILED', error.message);
}
