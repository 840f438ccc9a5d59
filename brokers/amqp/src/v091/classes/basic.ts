import { AmqpError } from '../../errors.ts';
import type { Message } from '../../model/message.ts';
import { consumerTimeoutIn } from '../../queue/rules.ts';
import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { Method, MethodOf } from '../codec/method.ts';
import { ChannelConsumer } from '../consumer.ts';
import type { Outcome } from '../unacked.ts';
import { queueName } from './names.ts';

export function onPublish(
  channel: Channel,
  { mandatory, immediate }: Method<'basic.publish'>,
  message: Message | AmqpError,
  bytes: number,
): undefined {
  if (immediate) throw new AmqpError('NOT_IMPLEMENTED', 'immediate=true');
  if (message instanceof AmqpError) throw message;
  if (channel.transaction === undefined) channel.publishes.publish(message, mandatory);
  else channel.transaction.publish(message, mandatory, bytes);
}

export function onBasic(channel: Channel, method: MethodOf<'basic'>): Promise<void> | undefined {
  switch (method.name) {
    case 'basic.ack':
      return settle(channel, method.deliveryTag, method.multiple, 'ack');
    case 'basic.nack':
      return settle(channel, method.deliveryTag, method.multiple, method.requeue ? 'requeue' : 'reject');
    case 'basic.reject':
      return settle(channel, method.deliveryTag, false, method.requeue ? 'requeue' : 'reject');
    case 'basic.qos':
      return qos(channel, method);
    case 'basic.consume':
      return consume(channel, method);
    case 'basic.cancel':
      return cancel(channel, method);
    case 'basic.cancel-ok': // some clients answer our `basic.cancel`
      return;
    case 'basic.get':
      return get(channel, method);
    case 'basic.recover':
    case 'basic.recover-async':
      if (!method.requeue) throw new AmqpError('NOT_IMPLEMENTED', 'requeue=false');
      if (method.name === 'basic.recover') channel.send({ name: 'basic.recover-ok' });
      return channel.settle(channel.unacked.take(0, true), 'requeue');
    default:
      throw unexpectedMethod(method);
  }
}

function settle(channel: Channel, tag: number, multiple: boolean, outcome: Outcome): Promise<void> | undefined {
  return (channel.transaction ?? channel).settle(channel.unacked.take(tag, multiple), outcome);
}

function qos(channel: Channel, { prefetchSize, prefetchCount, global }: Method<'basic.qos'>): undefined {
  if (prefetchSize !== 0) throw new AmqpError('NOT_IMPLEMENTED', `prefetch_size!=0 (${prefetchSize})`);
  // as in RabbitMQ, a per-consumer limit replaces the channel's
  channel.prefetch = global ? prefetchCount : 0;
  if (!global) channel.consumerPrefetch = prefetchCount;
  channel.send({ name: 'basic.qos-ok' });
  channel.pump();
}

async function consume(channel: Channel, method: Method<'basic.consume'>): Promise<void> {
  const { port } = channel;
  const name = queueName(channel, method.queue);
  const tag = method.consumerTag || port.newConsumerTag();
  if (channel.consumers.has(tag)) throw new AmqpError('NOT_ALLOWED', `attempt to reuse consumer tag '${tag}'`);
  if (port.used.consumers >= port.limits.maxConsumers)
    throw new AmqpError('NOT_ALLOWED', `reached maximum (${port.limits.maxConsumers}) of consumers per connection`);
  const consumer = new ChannelConsumer(channel, tag, name, method);
  const queue = await port.host.queue(name, 'read');
  consumer.timeoutMs = consumerTimeoutIn(method.arguments) ?? queue.consumerTimeoutMs;
  const subscription = await queue.consume(consumer);
  if (!channel.isOpen) return subscription.cancel();
  channel.consumers.set(tag, consumer);
  port.used.consumers++;
  consumer.subscription = subscription;
  // the permission may have been revoked while we waited for the queue
  port.host.checkRead(name);
  if (!method.noWait) channel.send({ name: 'basic.consume-ok', consumerTag: tag });
  consumer.start(subscription);
}

async function cancel(channel: Channel, { consumerTag, noWait }: Method<'basic.cancel'>): Promise<void> {
  const consumer = channel.consumers.get(consumerTag);
  if (consumer !== undefined && channel.remove(consumer)) await consumer.subscription?.cancel();
  if (!noWait) channel.send({ name: 'basic.cancel-ok', consumerTag });
}

async function get(channel: Channel, { queue, noAck }: Method<'basic.get'>): Promise<void> {
  const source = await channel.port.host.queue(queueName(channel, queue), 'read');
  const found = await source.get({ noAck });
  if (found === undefined) return channel.send({ name: 'basic.get-empty' });
  const { message, redelivered } = found.delivery;
  const { exchange, routingKey } = message;
  const deliveryTag = channel.hold(found.delivery, noAck, source.consumerTimeoutMs);
  channel.send(
    { name: 'basic.get-ok', deliveryTag, redelivered, exchange, routingKey, messageCount: found.left },
    message,
  );
}
