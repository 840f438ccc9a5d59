/** Errors are reported in RocketMQ's status field of the response. The gRPC status stays OK. */
import type { Logger } from '@robustmq/core';
import { type Refusal, RocketError } from '../errors.ts';
import { Code } from './messages.ts';

export type CodeName = keyof typeof Code;

export interface Status {
  readonly code: number;
  readonly message: string;
}

export const OK: Status = { code: Code.OK, message: 'OK' };

/** Status messages are truncated to this length, because they may quote client input. */
const MAX_MESSAGE_LENGTH = 2000;

const CODES: Readonly<Record<Refusal, CodeName>> = {
  UNAUTHENTICATED: 'UNAUTHORIZED',
  FORBIDDEN: 'FORBIDDEN',
  BAD_REQUEST: 'BAD_REQUEST',
  TOPIC_INVALID: 'ILLEGAL_TOPIC',
  TOPIC_NOT_FOUND: 'TOPIC_NOT_FOUND',
  QUEUE_NOT_FOUND: 'NOT_FOUND',
  GROUP_INVALID: 'ILLEGAL_CONSUMER_GROUP',
  MESSAGE_INVALID: 'MESSAGE_CORRUPTED',
  MESSAGE_NOT_FOUND: 'MESSAGE_NOT_FOUND',
  BODY_TOO_LARGE: 'MESSAGE_BODY_TOO_LARGE',
  PROPERTIES_TOO_LARGE: 'MESSAGE_PROPERTIES_TOO_LARGE',
  DELIVERY_TIME_INVALID: 'ILLEGAL_DELIVERY_TIME',
  INVISIBLE_TIME_INVALID: 'ILLEGAL_INVISIBLE_TIME',
  FILTER_INVALID: 'ILLEGAL_FILTER_EXPRESSION',
  HANDLE_INVALID: 'INVALID_RECEIPT_HANDLE',
  BUSY: 'TOO_MANY_REQUESTS',
  UNAVAILABLE: 'HA_NOT_AVAILABLE',
  INTERNAL: 'INTERNAL_SERVER_ERROR',
};

/** An error that only the gRPC protocol raises or has a specific code for. */
export class GrpcRefusal extends Error {
  readonly code: CodeName;

  constructor(code: CodeName, message: string) {
    super(message);
    this.code = code;
  }
}

export function statusOf(error: unknown, log: Logger): Status {
  if (error instanceof GrpcRefusal) return status(error.code, error.message);
  if (error instanceof RocketError) return status(CODES[error.refusal], error.message);
  log.error({ err: error }, 'a RocketMQ request has failed because of an error in the broker');
  return status('INTERNAL_SERVER_ERROR', 'internal error in the broker: see its log');
}

export function status(code: CodeName, message: string): Status {
  // the round trip through bytes replaces a split surrogate pair, which the Java client rejects
  return { code: Code[code], message: Buffer.from(message.slice(0, MAX_MESSAGE_LENGTH)).toString() };
}
