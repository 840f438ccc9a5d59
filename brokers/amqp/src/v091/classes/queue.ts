import type { Binding } from '../../model/port.ts';
import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { Method, MethodOf } from '../codec/method.ts';
import { plainName, queueName } from './names.ts';

export async function onQueue(channel: Channel, method: MethodOf<'queue'>): Promise<void> {
  const reply = await replyTo(channel, method);
  if (!('noWait' in method && method.noWait)) channel.send(reply);
}

async function replyTo(channel: Channel, method: MethodOf<'queue'>): Promise<Method> {
  const { host } = channel.port;
  switch (method.name) {
    case 'queue.declare':
      return declare(channel, method);
    case 'queue.bind':
      await host.bind(bindingOf(channel, method));
      return { name: 'queue.bind-ok' };
    case 'queue.unbind':
      await host.unbind(bindingOf(channel, method));
      return { name: 'queue.unbind-ok' };
    case 'queue.purge':
      return { name: 'queue.purge-ok', messageCount: await host.purgeQueue(queueName(channel, method.queue)) };
    case 'queue.delete': {
      const { ifUnused, ifEmpty } = method;
      const messageCount = await host.deleteQueue(queueName(channel, method.queue), { ifUnused, ifEmpty });
      return { name: 'queue.delete-ok', messageCount };
    }
    default:
      throw unexpectedMethod(method);
  }
}

async function declare(channel: Channel, method: Method<'queue.declare'>): Promise<Method> {
  const { host } = channel.port;
  const { durable, exclusive, autoDelete } = method;
  const requestedName = method.passive ? queueName(channel, method.queue) : plainName(method.queue);
  const { name, messages, consumers } = method.passive
    ? { name: requestedName, ...(await (await host.queue(requestedName, 'describe')).counts({ flush: true })) }
    : await host.declareQueue({ name: requestedName, durable, exclusive, autoDelete, arguments: method.arguments });
  channel.lastQueue = name;
  return { name: 'queue.declare-ok', queue: name, messageCount: messages, consumerCount: consumers };
}

function bindingOf(channel: Channel, method: Method<'queue.bind' | 'queue.unbind'>): Binding {
  const destination = queueName(channel, method.queue);
  return {
    source: plainName(method.exchange),
    destination,
    destinationType: 'queue',
    routingKey: method.queue === '' && method.routingKey === '' ? destination : method.routingKey,
    arguments: method.arguments,
  };
}
