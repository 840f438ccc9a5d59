/** Topology errors. They use RabbitMQ's texts, because clients and their users match on them. */

import { errorMessage } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';

export type Kind = 'exchange' | 'queue';

export function describeResource(kind: Kind, name: string, vhost: string): string {
  return `${kind} '${name}' in vhost '${vhost}'`;
}

export function notFound(kind: Kind, name: string, vhost: string): AmqpError {
  return new AmqpError('NOT_FOUND', `no ${describeResource(kind, name, vhost)}`);
}

export function inUse(kind: Kind, name: string, vhost: string): AmqpError {
  return new AmqpError('PRECONDITION_FAILED', `${describeResource(kind, name, vhost)} in use`);
}

export function queueLockedError(name: string, vhost: string): AmqpError {
  return new AmqpError(
    'RESOURCE_LOCKED',
    `cannot obtain exclusive access to locked ${describeResource('queue', name, vhost)}. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.`,
  );
}

export function reservedName(kind: Kind, name: string): AmqpError {
  return new AmqpError('ACCESS_REFUSED', `${kind} name '${name}' contains reserved prefix 'amq.*'`);
}

export function defaultExchangeError(): AmqpError {
  return new AmqpError('ACCESS_REFUSED', 'operation not permitted on the default exchange');
}

export function preconditionFailed(why: string): AmqpError {
  return new AmqpError('PRECONDITION_FAILED', why);
}

export function vhostDeletedError(vhost: string): AmqpError {
  return new AmqpError('CONNECTION_FORCED', `vhost '${vhost}' is deleted`);
}

/** Wraps errors that have no reply code, such as storage errors. */
export function asAmqpError(error: unknown): AmqpError {
  if (error instanceof AmqpError) return error;
  return new AmqpError('INTERNAL_ERROR', errorMessage(error));
}
