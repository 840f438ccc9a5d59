import { RobustError, type Shard } from '@robustmq/core';

/** Another node coordinates the shard, or is about to. */
export function notCoordinator(shard: Shard, cause?: unknown): RobustError {
  return new RobustError('NOT_COORDINATOR', `this node is not the coordinator of ${whereOf(shard)}`, {
    retryable: true,
    hint: 'Look up the coordinator again',
    cause,
  });
}

export function coordinatorLoadingError(shard: Shard, cause?: unknown): RobustError {
  return new RobustError('COORDINATOR_LOADING', `the state in ${whereOf(shard)} is still loading`, {
    retryable: true,
    hint: 'Try again in a moment',
    cause,
  });
}

export function whereOf(shard: Shard): string {
  return `${shard.topic.name}/${shard.index}`;
}
