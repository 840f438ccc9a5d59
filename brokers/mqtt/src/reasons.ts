import { isStorageError, RobustError } from '@robustmq/core';
import { isShardLimitError } from '@robustmq/core/internal/topics';
import { REASON } from './codec/reason-codes.ts';

/** The MQTT 5 reason code for a message that could not be stored. `canRoute`: see `TopicRouter.canRoute`. */
export function publishReason(error: unknown, canRoute: () => boolean): number {
  // its topic was deleted while the message was under way, so the name is valid and another attempt will succeed
  if (isStorageError(error, 'TOPIC_UNKNOWN') && canRoute()) return REASON.implementationSpecific;
  if (isStorageError(error, 'DISK_FULL', 'BACKPRESSURE', 'BATCH_TOO_LARGE', 'QUEUE_FULL')) return REASON.quotaExceeded;
  if (isShardLimitError(error)) return REASON.quotaExceeded;
  if (isStorageError(error, 'TOPIC_UNKNOWN', 'TOPIC_INVALID', 'TOPIC_MIRRORED')) return REASON.topicNameInvalid;
  if (isStorageError(error, 'SCHEMA_MISMATCH')) return REASON.payloadFormatInvalid;
  if (isStorageError(error) && error.cause instanceof RobustError && error.cause.code === 'NOT_AUTHORIZED')
    return REASON.notAuthorized;
  if (error instanceof RobustError) return REASON.implementationSpecific;
  return REASON.unspecifiedError;
}

/** The MQTT 5 reason code for a failed subscription. */
export function subscribeReason(error: unknown): number {
  return error instanceof RobustError ? REASON.implementationSpecific : REASON.unspecifiedError;
}
