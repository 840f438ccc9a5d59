import type { IncomingMessage } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { RouteTable } from '../plugins/route-table.ts';
import { parseBody } from './bodies.ts';
import { refuseUndeclaredDryRun } from './check-requests.ts';
import { notFound, notReady } from './errors.ts';
import { sendJson } from './large-json.ts';
import { jsonContent, pathParameters } from './openapi.ts';
import { BUILT_IN_ROUTE } from './paths.ts';

/** Large enough for a broker's definitions with 100,000 bindings. */
const BODY_LIMIT = 16 * 1024 * 1024;
const MAX_JSON_VALUES = 1_500_000;
const CREDENTIAL_HEADERS = ['authorization', 'proxy-authorization', 'cookie'];
/** No route of the Admin API begins with this. */
const TO_PLUG_IN = '/api/-';

/**
 * Routes that brokers add under /api. Brokers open after the server starts listening, so their routes are looked up per
 * request.
 */
export function brokerRoutes(parent: FastifyInstance, table: RouteTable): void {
  void parent.register((app, _options, registered) => {
    // other brokers' tools send JSON with any content type, and empty bodies as application/json
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'string' }, (_, text, done) => done(null, text));
    app.all<{ Querystring: Record<string, string> }>(
      '/api/*',
      { bodyLimit: BODY_LIMIT, config: { isUnaudited: true, isGuestAnonymous: true } },
      async (request, reply) => {
        const { client: principal, query } = request;
        const path = pathOf(request.originalUrl);
        const target = { method: request.method, path };
        const plugInRoute = wantsBuiltIn(request.raw) ? undefined : table.plugInRoute(target);
        const route = plugInRoute ?? table.builtInRoute(target);
        if (route === 'unknown') throw notReady();
        if (route === undefined || principal === undefined) return notFound(request, reply);
        const given = typeof request.body === 'string' ? parseBody(request.body, MAX_JSON_VALUES) : undefined;
        // a plug-in defines its own fields, and may have a dry run
        if (plugInRoute === undefined) refuseUndeclaredDryRun(request, given, false);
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

/** Keeps a request for a plug-in away from the Admin API's own routes, which the router would prefer. */
export function routedUrl(table: RouteTable, request: IncomingMessage): string {
  const { method = '', url = '' } = request;
  const isForPlugIn = !wantsBuiltIn(request) && table.plugInRoute({ method, path: pathOf(url) }) !== undefined;
  return isForPlugIn ? TO_PLUG_IN + url : url;
}

/** The `paths` of the OpenAPI document: those of the Admin API that no plug-in hides, and those of the brokers. */
export function withBrokerPaths(own: Readonly<Record<string, object>>, table: RouteTable): object {
  const paths: Record<string, object> = {};
  for (const [path, item] of Object.entries(own)) {
    const kept = Object.entries(item).filter(([key]) => !table.isHidden({ method: key.toUpperCase(), path }));
    if (kept.some(([key]) => key !== 'parameters')) paths[path] = Object.fromEntries(kept);
  }
  for (const { method, path, summary } of table.reachable()) {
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

function wantsBuiltIn({ headers }: IncomingMessage): boolean {
  return headers[BUILT_IN_ROUTE.name] === BUILT_IN_ROUTE.value;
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
