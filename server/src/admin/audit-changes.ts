import { CHANGE_OPERATIONS } from '@robustmq/core/internal/broker';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isChanging } from './check-requests.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Turns off automatic auditing, for a route that changes only records or that reports its changes itself. */
    readonly isUnaudited?: boolean;
  }
}

/** Writes an audit line for each request that has changed something. A new route is audited unless it opts out. */
export function auditChanges(app: FastifyInstance): void {
  // not onResponse, which is skipped when the client has hung up
  app.addHook('onSend', async (request, { statusCode }) => {
    if (!isChanging(request) || request.routeOptions.config.isUnaudited === true) return;
    if (statusCode < 300) reportChange(request);
    else if (statusCode >= 500) reportChange(request, `failed with status ${statusCode}, and may have been applied: `);
  });
  app.addHook('onSend', async (request) => {
    if (isChanging(request)) await request.server.access.auditSynced();
  });
}

/** Writes the audit line for a request. The line names the first permission that the request needed. */
export function reportChange({ client, server, method, url, body, granted }: FastifyRequest, prefix = ''): void {
  const [first] = granted;
  if (client === undefined || first === undefined || isDryRun(body)) return;
  const fallback = method === 'DELETE' ? 'delete' : 'alter';
  const details = body === undefined ? '' : ` ${JSON.stringify(body, withoutPassword)}`;
  const operation = CHANGE_OPERATIONS.has(first.operation) ? first.operation : fallback;
  server.access.changed(client, operation, first.resource, `${prefix}${method} ${url}${details}`);
}

/** `checkRequests` lets this field through only to routes that honor it. */
function isDryRun(body: unknown): boolean {
  return typeof body === 'object' && body !== null && 'validateOnly' in body && body.validateOnly === true;
}

function withoutPassword(key: string, value: unknown): unknown {
  return key === 'password' ? '(changed)' : value;
}
