import { AmqpError } from '../errors.ts';
import type { Channel } from './channel.ts';
import { onBasic, onPublish } from './classes/basic.ts';
import { onChannel } from './classes/channel.ts';
import { onConfirm } from './classes/confirm.ts';
import { onExchange } from './classes/exchange.ts';
import { onQueue } from './classes/queue.ts';
import { onTx } from './classes/tx.ts';
import { unexpectedMethod } from './closing.ts';
import type { Method, MethodOf } from './codec/method.ts';
import type { Command } from './commands.ts';

/** Passes a command to the handler of its method's class. */
export function dispatch(channel: Channel, { method, content, bytes }: Command): Promise<void> | undefined {
  if (method.name === 'basic.publish' && content !== undefined) return onPublish(channel, method, content, bytes);
  if (isOf('basic.', method)) return onBasic(channel, method);
  if (isOf('queue.', method)) return onQueue(channel, method);
  if (isOf('exchange.', method)) return onExchange(channel, method);
  if (isOf('tx.', method)) return onTx(channel, method);
  if (isOf('confirm.', method)) return onConfirm(channel, method);
  if (isOf('channel.', method) || isOf('access.', method)) return onChannel(channel, method);
  throw method.name.startsWith('connection.')
    ? new AmqpError('COMMAND_INVALID', `'${method.name}' belongs on channel 0`)
    : unexpectedMethod(method);
}

function isOf<Class extends string>(prefix: `${Class}.`, method: Method): method is MethodOf<Class> {
  return method.name.startsWith(prefix);
}
