import { RobustError } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';

/** Maps a coordinator error to a retriable Kafka error. */
export function coordinatorFailure(error: unknown, { logger }: RequestContext): KafkaFailure {
  if (!(error instanceof RobustError)) return failureOf(error, logger);
  if (error.code === 'NOT_COORDINATOR') return failure('NOT_COORDINATOR', error.message);
  if (error.code === 'COORDINATOR_LOADING') return failure('COORDINATOR_LOAD_IN_PROGRESS', error.message);
  return failure('COORDINATOR_NOT_AVAILABLE', `${error.code}: ${error.message}`);
}
