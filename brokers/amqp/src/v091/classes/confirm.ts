import { AmqpError } from '../../errors.ts';
import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { MethodOf } from '../codec/method.ts';

export function onConfirm(channel: Channel, method: MethodOf<'confirm'>): undefined {
  if (method.name !== 'confirm.select') throw unexpectedMethod(method);
  if (channel.transaction !== undefined)
    throw new AmqpError('PRECONDITION_FAILED', 'cannot switch from tx to confirm mode');
  channel.publishes.confirm();
  if (!method.nowait) channel.send({ name: 'confirm.select-ok' });
}
