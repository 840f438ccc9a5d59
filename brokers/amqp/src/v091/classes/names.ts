import { AmqpError } from '../../errors.ts';
import type { Channel } from '../channel.ts';

/** RabbitMQ strips line breaks from queue and exchange names. */
export function plainName(name: string): string {
  return name.replace(/[\r\n]/g, '');
}

/** An empty name refers to the queue that the channel declared last. @throws NOT_FOUND */
export function queueName(channel: Channel, name: string): string {
  if (name !== '') return plainName(name);
  if (channel.lastQueue === undefined) throw new AmqpError('NOT_FOUND', 'no previously declared queue');
  return channel.lastQueue;
}
