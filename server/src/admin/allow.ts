import { type Operation, type Resource, RobustError } from '@robustmq/core';
import type { FastifyRequest } from 'fastify';

export interface Permission {
  readonly operation: Operation;
  readonly resource: Resource;
}

/**
 * Every route calls this before it acts. `on` is a topic name or a resource, and defaults to the cluster.
 * @throws NOT_AUTHORIZED
 */
export function allow(request: FastifyRequest, operation: Operation, on?: string | Resource): void {
  const { client, server, method, url } = request;
  const cluster: Resource = { type: 'cluster', about: `${method} ${url}` };
  const resource = on === undefined ? cluster : typeof on === 'string' ? ({ type: 'topic', name: on } as const) : on;
  if (client === undefined || !server.access.check(client, operation, resource))
    throw refusal(request, { operation, resource });
  request.granted.push({ operation, resource });
}

/** For listings, which omit what the client may not see. */
export function mayDo({ client, server }: FastifyRequest, operation: Operation, resource: Resource): boolean {
  return client !== undefined && server.access.wouldAllow(client, operation, resource);
}

/**
 * For a request that waits or streams: returns an error if its login or one of its permissions has been revoked since
 * the request began.
 */
export function revocationError(request: FastifyRequest): RobustError | undefined {
  const { client, server, granted } = request;
  if (client !== undefined && !server.access.isValid(client))
    return new RobustError('NOT_AUTHORIZED', `the login of ${client.name} is no longer valid`, {
      hint: 'Log in again',
    });
  const lost = granted.find(({ operation, resource }) => !mayDo(request, operation, resource));
  return lost && refusal(request, lost);
}

function refusal({ client }: FastifyRequest, { operation, resource }: Permission): RobustError {
  const what = resource.type === 'cluster' ? 'the cluster' : resource.name;
  return new RobustError('NOT_AUTHORIZED', `${client?.name} may not ${operation} ${what}`, {
    hint: 'Ask an operator for the permission',
  });
}
