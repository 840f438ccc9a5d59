import { AmqpError } from '../../errors.ts';
import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { MethodOf } from '../codec/method.ts';

export function onChannel(channel: Channel, method: MethodOf<'channel' | 'access'>): Promise<void> | undefined {
  switch (method.name) {
    case 'channel.open':
      throw new AmqpError('CHANNEL_ERROR', "second 'channel.open' seen");
    case 'channel.close':
      return channel.close();
    case 'channel.close-ok': // meant for the previous channel with this number, which both sides closed simultaneously
      return;
    case 'channel.flow':
      if (!method.active) throw new AmqpError('NOT_IMPLEMENTED', 'active=false');
      channel.send({ name: 'channel.flow-ok', active: true });
      return;
    case 'access.request': // from AMQP 0-8; some clients still send it
      channel.send({ name: 'access.request-ok', ticket: 1 });
      return;
    default:
      throw unexpectedMethod(method);
  }
}
