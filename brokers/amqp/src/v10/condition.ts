import { RobustError } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { asAmqpError } from '../topology/refusals.ts';

/** The error conditions of AMQP 1.0 (2.8.15 to 2.8.18) that the broker uses, each with the nearest reply of 0-9-1. */
const CONDITIONS = {
  'amqp:internal-error': 'INTERNAL_ERROR',
  'amqp:not-found': 'NOT_FOUND',
  'amqp:unauthorized-access': 'ACCESS_REFUSED',
  'amqp:decode-error': 'SYNTAX_ERROR',
  'amqp:resource-limit-exceeded': 'RESOURCE_ERROR',
  'amqp:not-allowed': 'NOT_ALLOWED',
  'amqp:invalid-field': 'INVALID_PATH',
  'amqp:not-implemented': 'NOT_IMPLEMENTED',
  'amqp:resource-locked': 'RESOURCE_LOCKED',
  'amqp:precondition-failed': 'PRECONDITION_FAILED',
  'amqp:resource-deleted': 'NOT_FOUND',
  'amqp:illegal-state': 'UNEXPECTED_FRAME',
  'amqp:connection:forced': 'CONNECTION_FORCED',
  'amqp:connection:framing-error': 'FRAME_ERROR',
  'amqp:session:handle-in-use': 'CHANNEL_ERROR',
  'amqp:session:unattached-handle': 'CHANNEL_ERROR',
  'amqp:link:transfer-limit-exceeded': 'RESOURCE_ERROR',
  'amqp:link:message-size-exceeded': 'CONTENT_TOO_LARGE',
} as const;

export type Condition = keyof typeof CONDITIONS;

/**
 * Descriptions are truncated to this length, because they may quote the client's input and must fit in a frame of 512
 * bytes.
 */
const MAX_DESCRIPTION_BYTES = 360;

/** An error for which 1.0 has a more specific condition than 0-9-1. */
export class ConditionError extends AmqpError {
  readonly condition: Condition;

  constructor(condition: Condition, message: string) {
    super(CONDITIONS[condition], message);
    this.condition = condition;
  }
}

/** The error as reported to a client. Details of internal errors are hidden. */
export function conditionOf(error: unknown): { readonly condition: string; readonly description: string } {
  if (!(error instanceof RobustError))
    return { condition: 'amqp:internal-error', description: "see the node's log for the reason" };
  const condition =
    error instanceof ConditionError
      ? error.condition
      : (Object.entries(CONDITIONS).find(([, reply]) => reply === asAmqpError(error).reply)?.[0] ?? 'amqp:not-allowed');
  return { condition, description: Buffer.from(error.message).toString('utf8', 0, MAX_DESCRIPTION_BYTES) };
}

export function decodeError(what: string): ConditionError {
  return new ConditionError('amqp:decode-error', what);
}
