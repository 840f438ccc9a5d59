import { RobustError } from '@robustmq/core';

/** The reason for rejecting a request. Each protocol maps it to its own code. */
export type Refusal =
  | 'UNAUTHENTICATED'
  | 'FORBIDDEN'
  | 'BAD_REQUEST'
  | 'TOPIC_INVALID'
  | 'TOPIC_NOT_FOUND'
  | 'QUEUE_NOT_FOUND'
  | 'GROUP_INVALID'
  | 'MESSAGE_INVALID'
  | 'MESSAGE_NOT_FOUND'
  | 'BODY_TOO_LARGE'
  | 'PROPERTIES_TOO_LARGE'
  | 'DELIVERY_TIME_INVALID'
  | 'INVISIBLE_TIME_INVALID'
  | 'FILTER_INVALID'
  | 'HANDLE_INVALID'
  /** No capacity at the moment. The client should retry. */
  | 'BUSY'
  /** A node or disk is unavailable. The operation may have been applied. */
  | 'UNAVAILABLE'
  | 'INTERNAL';

export class RocketError extends RobustError {
  readonly refusal: Refusal;

  constructor(refusal: Refusal, message: string, cause?: unknown) {
    super('ROCKETMQ_REFUSED', message, { cause, retryable: refusal === 'BUSY' || refusal === 'UNAVAILABLE' });
    this.refusal = refusal;
  }
}
