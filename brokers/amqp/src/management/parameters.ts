/** RabbitMQ's runtime parameters, read-only. The two components that exist here have their own routes for changes. */
import type { KnownHost } from '../topology/catalog.ts';
import { type Endpoint, endpoint, ok } from './call.ts';
import type { Json } from './json.ts';
import { hostLimitParameters } from './limits.ts';
import { operatorPolicyParameters } from './policies.ts';

export const parameterEndpoints: readonly Endpoint[] = [
  endpoint('GET parameters', 'Operator policies and the limits of virtual hosts', async (call) => {
    call.allow('describe-configs', 'list parameters');
    return ok(parametersOf(call.hosts));
  }),
];

export function parametersOf(hosts: readonly KnownHost[]): Json[] {
  return [...operatorPolicyParameters(hosts), ...hostLimitParameters(hosts)];
}
