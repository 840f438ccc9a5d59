/** A share group (KIP-932) is implemented by the queue of the same name. */
import { type Operation, RobustError } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import type { ErrorName } from '../error-codes.ts';
import { groupRefusal } from '../groups/call-group.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { groupInTenant } from '../tenant.ts';

const QUEUE_ERRORS: Readonly<Record<string, ErrorName>> = {
  QUEUE_INVALID: 'INVALID_REQUEST',
  QUEUE_UNKNOWN: 'GROUP_ID_NOT_FOUND',
  QUEUE_ACTIVE: 'NON_EMPTY_GROUP',
  QUEUES_TOO_MANY: 'GROUP_MAX_SIZE_REACHED',
};

/**
 * Authorizes the operation on the group and calls `work` with the queue name. Errors from `work` become Kafka failures.
 */
export async function withQueue<Result>(
  context: RequestContext,
  operation: Operation,
  name: string,
  work: (queue: string) => Promise<Result | KafkaFailure>,
): Promise<Result | KafkaFailure> {
  const refused = groupRefusal(context, operation, name);
  if (refused !== undefined) return refused;
  return await work(groupInTenant(context.principal, name)).catch((error: unknown) => queueFailure(error, context));
}

export function queueFailure(error: unknown, context: RequestContext): KafkaFailure {
  const name = error instanceof RobustError ? QUEUE_ERRORS[error.code] : undefined;
  if (name === undefined || !(error instanceof RobustError)) return coordinatorFailure(error, context);
  return failure(name, error.hint === undefined ? error.message : `${error.message}. ${error.hint}`);
}
