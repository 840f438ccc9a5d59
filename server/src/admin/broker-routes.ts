import type { IncomingMessage } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { RouteTable } from '../plugins/route-table.ts';
import { parseBody } from './bodies.ts';
import { refuseUndeclaredDryRun } from './check-requests.ts';
import type { AdminContext } from './context.ts';
import { notFound, notReady } from './errors.ts';
import { sendJson } from './large-json.ts';
import { jsonContent, pathParameters } from './openapi.ts';

/** Large enough for a broker's definitions with 100,000 bindings. */
const BODY_LIMIT = 16 * 1024 * 1024;
const MAX_JSON_VALUES = 1_500_000;
const CREDENTIAL_HEADERS = ['authorization', 'proxy-authorization', 'cookie'];

/**
 * Routes that brokers add under /api. Brokers open after the server starts listening, so their routes are looked up per
 * request.
 */
export function brokerRoutes(parent: FastifyInstance, { routes, readiness }: AdminContext): void {
  void parent.register((app, _options, registered) => {
    // other brokers' tools send JSON with any content type, and empty bodies as application/json
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'string' }, (_, text, done) => done(null, text));
    app.all<{ Querystring: Record<string, string> }>(
      '/api/*',
      { bodyLimit: BODY_LIMIT, config: { isUnaudited: true, isGuestAnonymous: true } },
      async (request, reply) => {
        const { client: principal, query } = request;
        const path = pathOf(request.url);
        const found = routes.find({ method: request.method, path });
        // the route may belong to a broker that is not open yet
        if (found === undefined && readiness.phase === 'starting') throw notReady();
        if (found === undefined || principal === undefined) return notFound(request, reply);
        const { route, plugIn } = found;
        const given = typeof request.body === 'string' ? parseBody(request.body, MAX_JSON_VALUES) : undefined;
        // a plug-in defines its own fields, and may have a dry run
        if (plugIn === undefined) refuseUndeclaredDryRun(request, given, false);
        const params = paramsIn(route.path, path.split('/'));
        const {
          status,
          headers = {},
          body,
        } = await route.handle({
          principal,
          params,
          query,
          headers: headersOf(request.raw),
          body: given,
        });
        return sendJson(reply.code(status).headers(headers), body);
      },
    );
    registered();
  });
}

/** The `paths` of the OpenAPI document: those of the Admin API, and those of the brokers. */
export function withBrokerPaths(own: Readonly<Record<string, object>>, table: RouteTable): object {
  const paths = { ...own };
  for (const { route } of table.ofBrokers()) {
    const { method, path, summary } = route;
    paths[path] = {
      parameters: pathParameters(path),
      ...paths[path],
      [method.toLowerCase()]: {
        summary,
        ...((method === 'PUT' || method === 'POST') && { requestBody: { content: jsonContent({ type: 'object' }) } }),
        responses: { '2XX': { description: 'done' }, default: { description: 'error' } },
      },
    };
  }
  return paths;
}

function pathOf(url: string): string {
  return (url.split('?')[0] ?? '').replace(/\/$/, '');
}

function paramsIn(path: string, parts: readonly string[]): Record<string, string> {
  const wanted = path.split('/');
  // the router has already rejected paths that can't be decoded
  return Object.fromEntries(
    wanted.flatMap((part, i) =>
      part.startsWith('{') ? [[part.slice(1, -1), decodeURIComponent(parts[i] ?? '')]] : [],
    ),
  );
}

function headersOf({ headers }: IncomingMessage): Record<string, string> {
  const passed = Object.entries(headers).filter(([name]) => !CREDENTIAL_HEADERS.includes(name));
  return Object.fromEntries(passed.map(([name, value]) => [name, String(value)]));
}
