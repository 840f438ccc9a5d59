import type { Authorizer, Operation, Principal, Resource } from './access.ts';

/** The operations that are audited when they succeed. */
export const CHANGE_OPERATIONS: ReadonlySet<Operation> = new Set(['create', 'delete', 'alter', 'alter-configs']);

/** Checks a permission without writing an audit line, if the authorizer supports that. For listings and filters. */
export function wouldAllow(
  authorizer: Authorizer,
  principal: Principal,
  operation: Operation,
  resource: Resource,
): boolean {
  return (
    authorizer.wouldAllow?.(principal, operation, resource) ?? authorizer.authorize(principal, operation, resource)
  );
}
