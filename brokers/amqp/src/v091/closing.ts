import { AmqpError, REPLY } from '../errors.ts';
import type { Method, MethodName } from './codec/method.ts';
import { METHODS } from './codec/methods.ts';

/**
 * Whether the error is one of the specification's soft errors, which close only the channel. All others close the
 * connection.
 */
export function isChannelError(error: unknown): error is AmqpError {
  if (!(error instanceof AmqpError)) return false;
  const code = REPLY[error.reply];
  return code < REPLY.CONNECTION_FORCED || (code >= REPLY.ACCESS_REFUSED && code <= REPLY.PRECONDITION_FAILED);
}

/** The fields of `channel.close` and `connection.close`. */
export function closeFields(error: AmqpError, cause: MethodName | undefined): Omit<Method<'channel.close'>, 'name'> {
  const [classId, methodId] = cause === undefined ? [0, 0] : METHODS[cause];
  return { replyCode: REPLY[error.reply], replyText: `${error.reply} - ${error.message}`, classId, methodId };
}

export function unexpectedMethod({ name }: Method): AmqpError {
  return new AmqpError('COMMAND_INVALID', `unexpected method '${name}'`);
}
