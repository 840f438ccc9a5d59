import { type Bridge, type BridgeCopy, LATER_HEADERS, type Message as MqttMessage } from '@robustmq/broker-common';
import { isStorageError, RobustError } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { DEFAULT_HOST, type KnownExchange } from '../topology/catalog.ts';
import type { Routed } from '../topology/publishing.ts';
import { asAmqpError } from '../topology/refusals.ts';
import type { Visitor } from '../topology/visitor.ts';
import { swapSeparators, toMqtt } from './convert.ts';
import { withoutQueueOn } from './from-mqtt.ts';
import { TOPIC_EXCHANGE } from './names.ts';

/** Adds MQTT to the destinations of a message that has passed `amq.topic`. */
export function addMqtt(bridge: Bridge, visitor: Visitor, routed: Routed, passed: ReadonlySet<KnownExchange>): Routed {
  const exchange = visitor.vhost === bridge.virtualHost ? visitor.host.exchanges.get(TOPIC_EXCHANGE) : undefined;
  if (exchange === undefined || !passed.has(exchange)) return routed;
  const name = swapSeparators(routed.message.routingKey);
  if (/\p{Surrogate}/u.test(name) || !bridge.mqtt.accepts(name)) return routed;
  const topic = bridge.mqtt.topicOf(name);
  // this MQTT name is a queue's topic: a copy would enter the queue, bound or not
  const queue = topic === name ? visitor.topology.catalog.host(DEFAULT_HOST)?.queues.get(name) : undefined;
  if (queue !== undefined && queue.identity.node === undefined) return routed;

  const message = delayed(toMqtt(routed.message, name, visitor.ctx.clock.wall()), routed.delayMs);
  let copy: BridgeCopy | undefined;
  const prepared = bridge.mqtt.prepare(message, visitor.principal).then(
    (checked) => (copy = checked),
    (error: unknown) => Promise.reject(refusalOf(error, name, visitor)),
  );
  const checks = Promise.all([routed.checks, prepared]);
  checks.catch(() => {}); // reported when the message has its turn
  return {
    ...routed,
    queues: withoutQueueOn(topic, routed.queues),
    checks,
    // called only after `checks` has resolved
    toMqtt: (sink, token) => copy?.store((error) => sink.published(token, error === undefined ? 'stored' : 'refused')),
  };
}

function delayed(message: MqttMessage, delayMs: number): MqttMessage {
  if (delayMs <= 0) return message;
  const { user = [] } = message.properties;
  return { ...message, properties: { ...message.properties, user: [...user, [LATER_HEADERS.delay, String(delayMs)]] } };
}

/** What would fail again closes the channel; a retryable error becomes a nack. */
function refusalOf(error: unknown, name: string, { user }: Visitor): Error {
  if (!isStorageError(error)) return asAmqpError(error);
  if (error.cause instanceof RobustError && error.cause.code === 'NOT_AUTHORIZED')
    return new AmqpError('ACCESS_REFUSED', `access to MQTT topic '${name}' refused for user '${user}'`);
  return error.retryable ? error : new AmqpError('PRECONDITION_FAILED', error.message);
}
