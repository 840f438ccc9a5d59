import { type Logger, RobustError } from '@robustmq/core';
import { type Refusal, RocketError } from '../errors.ts';

const BY_CODE: ReadonlyMap<string, Refusal> = new Map([
  ['TOPIC_UNKNOWN', 'TOPIC_NOT_FOUND'],
  ['TOPIC_INVALID', 'TOPIC_INVALID'],
  ['SHARD_UNKNOWN', 'QUEUE_NOT_FOUND'],
  ['BATCH_TOO_LARGE', 'BODY_TOO_LARGE'],
  ['KEY_MISSING', 'MESSAGE_INVALID'],
  ['SCHEMA_MISMATCH', 'MESSAGE_INVALID'],
  ['PRIORITY_MISMATCH', 'MESSAGE_INVALID'],
  // producers would retry after FORBIDDEN or TOPIC_INVALID
  ['TOPIC_MIRRORED', 'MESSAGE_INVALID'],
  ['TOPIC_PROTECTED', 'FORBIDDEN'],
  ['QUEUE_FULL', 'BUSY'],
  ['INVALID_ARGUMENT', 'BAD_REQUEST'],
  ['NOT_SUPPORTED', 'BAD_REQUEST'],
  ['QUEUE_INVALID', 'BAD_REQUEST'],
  ['QUEUE_ACTIVE', 'BAD_REQUEST'],
  ['QUEUES_TOO_MANY', 'BUSY'],
  ['BACKPRESSURE', 'BUSY'],
]);

/** Maps an internal error to the error that the client gets. */
export function refusalOf(error: unknown, logger: Pick<Logger, 'error'>): RocketError {
  if (error instanceof RocketError) return error;
  if (error instanceof RobustError) {
    const text = error.hint === undefined ? error.message : `${error.message}. ${error.hint}`;
    return new RocketError(BY_CODE.get(error.code) ?? 'UNAVAILABLE', text, error);
  }
  logger.error({ err: error }, 'a RocketMQ request has failed because of an error in the broker');
  return new RocketError('INTERNAL', 'internal error in the broker: see its log', error);
}
