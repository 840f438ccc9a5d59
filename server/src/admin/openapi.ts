/** The OpenAPI document, derived from the descriptions that routes are registered with. */
import type { FastifyContextConfig, FastifyInstance } from 'fastify';
import type { RequestChecks } from './check-requests.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The route's OpenAPI operation object. A route without one is not listed in the document. */
    readonly operation?: object;
  }
}

/** A route whose path has `:name`. */
export type ByName = { Params: { name: string } };

export interface RouteOptions {
  readonly config: FastifyContextConfig;
}

export interface RouteDescription extends RequestChecks {
  readonly summary: string;
  /** Query parameters: only their names, or a description for each name. */
  readonly query?: readonly string[] | Readonly<Record<string, string>>;
  /** A description for each status code. */
  readonly responses: Readonly<Record<number, string>>;
  /** JSON Schema of error responses, for a route that implements another product's API. */
  readonly errorSchema?: object;
  /** The rest of the route's configuration, such as `isPublic`. */
  readonly config?: FastifyContextConfig;
}

const ERROR_SCHEMA = {
  type: 'object',
  required: ['code', 'message'],
  properties: { code: { type: 'string' }, message: { type: 'string' }, hint: { type: 'string' } },
};

/** Route options that list the route in the OpenAPI document, and have its requests checked. */
export function documented(description: RouteDescription): RouteOptions {
  const { summary, query, body, isBodyOptional = false, responses, errorSchema, config } = description;
  const operation = {
    summary,
    responses: responsesOf(responses, errorSchema),
    ...(query && { parameters: queryParameters(query) }),
    ...(body && { requestBody: { required: !isBodyOptional, content: jsonContent(body) } }),
  };
  return { config: { ...config, operation, checks: description } };
}

/** Returns the document's `paths`, to which each route is added as it is registered. Call it before the first route. */
export function collectPaths(app: FastifyInstance): Readonly<Record<string, object>> {
  const paths: Record<string, object> = {};
  app.addHook('onRoute', ({ method, url, config }) => {
    // Fastify adds a HEAD route with the same configuration for each GET route
    if (config?.operation === undefined || method === 'HEAD') return;
    const path = url.replaceAll(/:(\w+)/g, '{$1}');
    const parameters = pathParameters(path);
    paths[path] = {
      ...(parameters.length > 0 && { parameters }),
      ...paths[path],
      [String(method).toLowerCase()]: config.operation,
    };
  });
  return paths;
}

/** The Admin API as an OpenAPI 3.0 document. */
export function openApi(version: string, paths: object): object {
  return {
    openapi: '3.0.3',
    info: { title: 'RobustMQ Admin', version, license: { name: 'Apache-2.0' } },
    paths,
    components: { schemas: { Error: ERROR_SCHEMA } },
  };
}

/** One parameter for each `{name}` in the path. */
export function pathParameters(path: string): object[] {
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name);
  return names.map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } }));
}

export function jsonContent(schema: object): object {
  return { 'application/json': { schema } };
}

function responsesOf(responses: RouteDescription['responses'], errorSchema: object | undefined): object {
  const content = jsonContent(errorSchema ?? { $ref: '#/components/schemas/Error' });
  return Object.fromEntries(
    Object.entries(responses).map(([status, description]) => [
      status,
      Number(status) < 400 ? { description } : { description, content },
    ]),
  );
}

function queryParameters(query: NonNullable<RouteDescription['query']>): object[] {
  const parameter = (name: string): object => ({ name, in: 'query', required: false, schema: { type: 'string' } });
  if (Array.isArray(query)) return query.map(parameter);
  return Object.entries(query).map(([name, description]) => ({ ...parameter(name), description }));
}
