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
  if (isMethodOfClass('basic.', method)) return onBasic(channel, method);
  if (isMethodOfClass('queue.', method)) return onQueue(channel, method);
  if (isMethodOfClass('exchange.', method)) return onExchange(channel, method);
  if (isMethodOfClass('tx.', method)) return onTx(channel, method);
  if (isMethodOfClass('confirm.', method)) return onConfirm(channel, method);
  if (isMethodOfClass('channel.', method) || isMethodOfClass('access.', method)) return onChannel(channel, method);
  throw method.name.startsWith('connection.')
    ? new AmqpError('COMMAND_INVALID', `'${method.name}' belongs on channel 0`)
    : unexpectedMethod(method);
}

function isMethodOfClass<Class extends string>(prefix: `${Class}.`, method: Method): method is MethodOf<Class> {
  return method.name.startsWith(prefix);
}
