import type { RequestContext } from '../api/api.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { validateId } from '../coordinator/records.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { groupInTenant } from '../tenant.ts';
import type { TransitionResult } from './rules.ts';
import type { Change } from './transaction-machine.ts';

/** Authorizes the operation and returns the internal name of the transactional id. */
export function transactionFor(
  { services, principal }: RequestContext,
  operation: 'write' | 'describe',
  name: string,
): { readonly id: string } | KafkaFailure {
  if (!services.authorizer.authorize(principal, operation, { type: 'transactional-id', name }))
    return failure(
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      `${principal.name} may not ${operation} transactional id ${name}`,
    );
  const invalid = validateId(name, 'transactional id');
  return invalid === undefined ? { id: groupInTenant(principal, name) } : failure('INVALID_REQUEST', invalid);
}

export function changeTransaction(context: RequestContext, id: string, change: Change): Promise<TransitionResult> {
  return context.services.transactions
    .change(id, change)
    .catch((error: unknown) => coordinatorFailure(error, context).error);
}

/**
 * Returns and counts the error code for the client. Versions below `fencedSince` get INVALID_PRODUCER_EPOCH instead of
 * PRODUCER_FENCED.
 */
export function codeOf(result: object | ErrorName, { services, version }: RequestContext, fencedSince = 2): number {
  if (typeof result === 'object') return ERRORS.NONE;
  const code = ERRORS[result === 'PRODUCER_FENCED' && version < fencedSince ? 'INVALID_PRODUCER_EPOCH' : result];
  services.metrics.error(code);
  return code;
}
