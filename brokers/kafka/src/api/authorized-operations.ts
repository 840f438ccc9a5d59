import type { Operation, Resource, Topic } from '@robustmq/core';
import { clientName } from '../tenant.ts';
import type { RequestContext } from './api.ts';

/** Maps each Kafka ACL operation bit to our operation. */
const OPERATIONS: ReadonlyMap<number, Operation> = new Map([
  [3, 'read'],
  [4, 'write'],
  [5, 'create'],
  [6, 'delete'],
  [7, 'alter'],
  [8, 'describe'],
  // CLUSTER_ACTION
  [9, 'alter'],
  [10, 'describe-configs'],
  [11, 'alter-configs'],
  // IDEMPOTENT_WRITE
  [12, 'write'],
]);

/** The operation bits that apply to each resource type. */
const BITS: { readonly [R in 'topic' | 'group' | 'cluster']: readonly number[] } = {
  topic: [3, 4, 5, 6, 7, 8, 10, 11],
  group: [3, 6, 8, 10, 11],
  cluster: [5, 7, 8, 9, 10, 11, 12],
};

/** Returns the client's authorized operations as a KIP-430 bit field. */
export function authorizedOperations(
  { services, principal }: RequestContext,
  resource: Resource & { readonly type: keyof typeof BITS },
): number {
  const may = (bit: number): boolean => {
    const operation = OPERATIONS.get(bit);
    return operation !== undefined && services.authorizer.wouldAllow(principal, operation, resource);
  };
  return BITS[resource.type].filter(may).reduce((bits, bit) => bits | (1 << bit), 0);
}

/** Returns the client's name for the topic if a listing may show it. Writes no audit entry. */
export function visibleName({ services, principal }: RequestContext, topic: Topic): string | undefined {
  const name = clientName(principal, topic);
  if (name === undefined) return undefined;
  return services.authorizer.wouldAllow(principal, 'describe', { type: 'topic', name }) ? name : undefined;
}
