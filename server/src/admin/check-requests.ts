/** Enforces what a route declares, before its handler runs. */
import type { JsonSchema } from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { checkBody } from './bodies.ts';
import { invalidRequest } from './errors.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    readonly checks?: RequestChecks;
    /** The route changes nothing, although its method is not GET. */
    readonly isReadOnly?: boolean;
  }
}

type NamedRoute = { Params: { name: string; subject: string } };
export type NamedRequest = FastifyRequest<NamedRoute>;

export interface RequestChecks {
  /** Requires the permissions that the path determines. The handler requires those that depend on the body. */
  authorize?(request: NamedRequest): void;
  /** JSON Schema of the body. A route offers a dry run by listing the property `validateOnly`. */
  readonly body?: JsonSchema;
  readonly isBodyOptional?: boolean;
  /** Validates against `body` in its own way, for a body that is too large to validate in one step. */
  validate?(body: unknown): unknown;
}

const DRY_RUN_FIELD = /^(validate[-_]?only|dry[-_]?run)$/i;
const DRY_RUN_TEXT = /(validate[-_]?only|dry[-_]?run)(?!"?\s*[:=]\s*false)/i;

export function checkRequests(app: FastifyInstance): void {
  app.addHook<NamedRoute>('preHandler', async (request) => {
    const { checks } = request.routeOptions.config;
    if (checks === undefined) return;
    const { body: schema, isBodyOptional = false } = checks;
    checks.authorize?.(request);
    refuseUndeclaredDryRun(request, request.body, Object.hasOwn(schema?.properties ?? {}, 'validateOnly'));
    if (checks.validate !== undefined) await checks.validate(request.body);
    else if (schema !== undefined) checkBody(isBodyOptional ? (request.body ?? {}) : request.body, schema);
  });
}

export function isChanging({ method, routeOptions }: FastifyRequest): boolean {
  return method !== 'GET' && method !== 'HEAD' && routeOptions.config.isReadOnly !== true;
}

/** A handler that ignored a request for a dry run would make the change. @throws REQUEST_INVALID */
export function refuseUndeclaredDryRun(request: FastifyRequest, body: unknown, isDeclared: boolean): void {
  if (!isChanging(request)) return;
  if (!asksForDryRun(request.query) && (isDeclared || !asksForDryRun(body))) return;
  throw isDeclared
    ? invalidRequest('a dry run needs validateOnly in the JSON body', 'Nothing was changed. Omit the query parameter')
    : invalidRequest(
        'this route has no dry run, and does not support validateOnly',
        'Nothing was changed. Omit it to make the change',
      );
}

function asksForDryRun(fields: unknown): boolean {
  // a text/plain body, which is what `fetch` sends by default
  if (typeof fields === 'string') return DRY_RUN_TEXT.test(fields);
  if (typeof fields !== 'object' || fields === null || Array.isArray(fields)) return false;
  return Object.keys(fields).some(
    (name) => DRY_RUN_FIELD.test(name) && ![false, 'false', 'False', null].includes(Reflect.get(fields, name)),
  );
}
