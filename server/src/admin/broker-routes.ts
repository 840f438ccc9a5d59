import type { HttpRoute } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { tooManyValues } from './bodies.ts';
import type { AdminContext } from './context.ts';
import { invalidRequest, notFound } from './errors.ts';
import { sendJson } from './large-json.ts';
import { jsonContent, pathParameters } from './openapi.ts';

/** Large enough for a broker's definitions with 100,000 bindings. */
const BODY_LIMIT = 16 * 1024 * 1024;
const MAX_JSON_VALUES = 1_500_000;

/**
 * Routes that brokers add under /api. Brokers open after the server starts listening, so their routes are looked up per
 * request.
 */
export function brokerRoutes(parent: FastifyInstance, { brokerRoutes: routes }: AdminContext): void {
  void parent.register((app, _options, registered) => {
    // other brokers' tools send JSON with any content type, and empty bodies as application/json
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'string' }, (_, text, done) => done(null, text));
    app.all<{ Querystring: Record<string, string> }>(
      '/api/*',
      { bodyLimit: BODY_LIMIT, config: { isUnaudited: true, isGuestAnonymous: true } },
      async (request, reply) => {
        const { client: principal, query } = request;
        const parts = (request.url.split('?')[0] ?? '').replace(/\/$/, '').split('/');
        for (const route of routes?.() ?? []) {
          const params = route.method === request.method ? paramsIn(route.path, parts) : undefined;
          if (params === undefined || principal === undefined) continue;
          const {
            status,
            headers = {},
            body,
          } = await route.handle({ principal, params, query, body: parse(request.body) });
          return sendJson(reply.code(status).headers(headers), body);
        }
        return notFound(request, reply);
      },
    );
    registered();
  });
}

/** The brokers' part of the OpenAPI document. */
export function brokerPaths(routes: readonly HttpRoute[]): object {
  const paths: Record<string, object> = {};
  for (const { method, path, summary } of routes) {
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

function paramsIn(path: string, parts: readonly string[]): Record<string, string> | undefined {
  const wanted = path.split('/');
  if (wanted.length !== parts.length || wanted.some((part, i) => !part.startsWith('{') && part !== parts[i]))
    return undefined;
  // the router has already rejected paths that can't be decoded
  return Object.fromEntries(
    wanted.flatMap((part, i) =>
      part.startsWith('{') ? [[part.slice(1, -1), decodeURIComponent(parts[i] ?? '')]] : [],
    ),
  );
}

function parse(body: unknown): unknown {
  const refusal = typeof body === 'string' ? tooManyValues(body, MAX_JSON_VALUES) : undefined;
  if (refusal !== undefined) throw refusal;
  try {
    return typeof body === 'string' && body !== '' ? JSON.parse(body) : undefined;
  } catch {
    throw invalidRequest('the body is not JSON');
  }
}
