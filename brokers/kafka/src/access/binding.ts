/** Converts between the cluster's access rules and Kafka's ACL bindings. */
import { type AccessControl, type AccessRule, isStorageError, RobustError, type RuleOperation } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import type { describeAclsSchema } from '../schema/describe-acls.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';

/** The wildcard value in all of Kafka's ACL enums. */
const ANY = 1;

const RESOURCES = new Map<number, AccessRule['resource']>([
  [2, 'topic'],
  [3, 'group'],
  [4, 'cluster'],
  [5, 'transactional-id'],
]);
const OPERATIONS = new Map<number, RuleOperation>([
  [2, 'all'],
  [3, 'read'],
  [4, 'write'],
  [5, 'create'],
  [6, 'delete'],
  [7, 'alter'],
  [8, 'describe'],
  [9, 'cluster-action'],
  [10, 'describe-configs'],
  [11, 'alter-configs'],
  [12, 'idempotent-write'],
]);
const EFFECTS = new Map<number, AccessRule['effect']>([
  [2, 'deny'],
  [3, 'allow'],
]);
const MATCH = 2;
const LITERAL = 3;
const PREFIXED = 4;

/** The name of the only cluster resource. */
const CLUSTER_RESOURCE_NAME = 'kafka-cluster';
const USER_PREFIX = 'User:';

export interface Binding {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

/** Returns undefined for a rule that Kafka cannot express, such as one about MQTT topic names. */
export function bindingOf({ effect, user, host, operation, resource, name }: AccessRule): Binding | undefined {
  const [resourceType, code, permissionType] = [
    keyOf(RESOURCES, resource),
    keyOf(OPERATIONS, operation),
    keyOf(EFFECTS, effect),
  ];
  if (resourceType === undefined || code === undefined || permissionType === undefined) return undefined;
  const isPrefix = name.length > 1 && name.endsWith('*');
  return {
    resourceType,
    resourceName: resource === 'cluster' ? CLUSTER_RESOURCE_NAME : isPrefix ? name.slice(0, -1) : name,
    patternType: isPrefix ? PREFIXED : LITERAL,
    principal: USER_PREFIX + user,
    host,
    operation: code,
    permissionType,
  };
}

export function ruleOf(binding: Binding): AccessRule | KafkaFailure {
  const { resourceType, resourceName, patternType, principal, host } = binding;
  const invalid = (what: string): KafkaFailure => failure('INVALID_REQUEST', what);
  const resource = RESOURCES.get(resourceType);
  const operation = OPERATIONS.get(binding.operation);
  const effect = EFFECTS.get(binding.permissionType);
  if (resource === undefined) return invalid(`there are no ACLs for resources of type ${resourceType}`);
  if (operation === undefined) return invalid(`unknown ACL operation ${binding.operation}`);
  if (effect === undefined) return invalid(`unknown ACL permission type ${binding.permissionType}`);
  if (!principal.startsWith(USER_PREFIX) || principal === USER_PREFIX)
    return invalid(`the principal must look like ${USER_PREFIX}alice, not ${principal}`);
  if (patternType !== LITERAL && patternType !== PREFIXED)
    return invalid(`an ACL needs a literal or prefixed name, not pattern type ${patternType}`);
  if (resourceName === '' || (resourceName.endsWith('*') && resourceName !== '*') || host === '')
    return invalid('a name or host is missing, or ends with *');
  if (resource === 'cluster' && (resourceName !== CLUSTER_RESOURCE_NAME || patternType !== LITERAL))
    return invalid(`the cluster resource must have the literal name ${CLUSTER_RESOURCE_NAME}`);
  const name = resource === 'cluster' ? '' : patternType === PREFIXED ? `${resourceName}*` : resourceName;
  return { effect, user: principal.slice(USER_PREFIX.length), host, operation, resource, name };
}

type BindingFilter = RequestOf<typeof describeAclsSchema>;

export function matches(filter: BindingFilter, binding: Binding): boolean {
  return (
    matchesCode(filter.resourceTypeFilter, binding.resourceType) &&
    matchesCode(filter.operation, binding.operation) &&
    matchesCode(filter.permissionType, binding.permissionType) &&
    (filter.principalFilter === null || filter.principalFilter === binding.principal) &&
    (filter.hostFilter === null || filter.hostFilter === binding.host) &&
    matchesName(filter, binding)
  );
}

function matchesCode(wanted: number, value: number): boolean {
  return wanted === ANY || wanted === value;
}

/** A `MATCH` filter selects every ACL that applies to the name. */
function matchesName({ resourceNameFilter: name, patternTypeFilter }: BindingFilter, binding: Binding): boolean {
  const { patternType, resourceName } = binding;
  if (patternTypeFilter !== MATCH)
    return matchesCode(patternTypeFilter, patternType) && (name === null || name === resourceName);
  if (name === null) return true;
  return patternType === PREFIXED ? name.startsWith(resourceName) : resourceName === name || resourceName === '*';
}

function keyOf<Value>(map: ReadonlyMap<number, Value>, value: Value): number | undefined {
  for (const [key, each] of map) if (each === value) return key;
  return undefined;
}

/** Maps the error to a Kafka failure when Meta or its validation rejects a change. */
export function changeFailure({ logger }: RequestContext): (error: unknown) => KafkaFailure {
  return (error) =>
    error instanceof RobustError && !isStorageError(error)
      ? failure('INVALID_REQUEST', error.message)
      : failureOf(error, logger);
}

/** Returns the access control store if the client is authorized for `operation` on the cluster. */
export function accessControl(
  { services, principal }: RequestContext,
  operation: 'describe' | 'alter',
  about?: string,
): AccessControl | KafkaFailure {
  if (!services.authorizer.authorize(principal, operation, { type: 'cluster', ...(about && { about }) }))
    return failure('CLUSTER_AUTHORIZATION_FAILED', `${principal.name} may not ${operation} the cluster`);
  return services.accessControl;
}
