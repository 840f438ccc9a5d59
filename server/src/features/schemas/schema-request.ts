/** What the routes of the schema registry read from a request, and the permissions that it needs. */

import type { Schema, SchemaRegistry } from '@robustmq/broker-common/internal/schemas';
import { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyRequest } from 'fastify';
import type { RequestChecks } from '../../admin/check-requests.ts';
import type { AdminContext } from '../../admin/context.ts';
import { parseCount } from '../../admin/query.ts';
import { allowChangeOfTopics, allowSubject } from './schema-access.ts';
import { checkSchemaBody, SCHEMA_BODY, type SchemaBody, schemaIn } from './schema-json.ts';

export type Route = {
  Params: { subject: string; version: string; id: string };
  Querystring: Readonly<Record<string, string | undefined>>;
};
export type SchemaRoute = Route & { Body: SchemaBody };
export type Request = FastifyRequest<Route>;
export type OpenRegistry = () => Promise<SchemaRegistry>;

/**
 * Requires permission to alter each topic that uses the subject, directly or through a schema reference.
 * @throws NOT_AUTHORIZED
 */
export async function allowChange(request: Request, registry: SchemaRegistry, context: AdminContext): Promise<void> {
  const subjects = (await registry.catalog()).withDependents(request.params.subject);
  await allowChangeOfTopics(request, context.storage(), subjects, new Pace(context.clock));
}

/** For a route whose body is a schema. */
export function schemaChecks(operation: 'write' | 'describe'): RequestChecks {
  return {
    authorize: (request) => allowSubject(request, operation, request.params.subject),
    body: SCHEMA_BODY,
    validate: checkSchemaBody,
  };
}

/**
 * Parses the schema in the request body. Requires permission on the referenced subjects too, since a response about a
 * schema reveals information about them.
 */
export function schemaFromRequest(request: FastifyRequest<SchemaRoute>): Schema {
  const schema = schemaIn(request.body);
  for (const { subject } of schema.references) allowSubject(request, 'describe', subject);
  return schema;
}

export function page<Item>(request: Request, items: readonly Item[]): Item[] {
  const { offset, limit } = rangeOf(request);
  return items.slice(offset, offset + limit);
}

export function rangeOf({ query: { offset = '0', limit = '-1' } }: Request): { offset: number; limit: number } {
  return {
    offset: parseCount('offset', offset),
    limit: limit.startsWith('-') ? Number.POSITIVE_INFINITY : parseCount('limit', limit),
  };
}

/** `:*:` means all of Confluent's contexts; this registry has only one. */
export function prefixOf({ query }: Request): string {
  return (query.subjectPrefix ?? '').replace(/^:[*.]:/, '');
}

export function scopeOf(request: Request): { readonly deleted: boolean } {
  return { deleted: isFlagSet(request, 'deleted') };
}

export function listingScopeOf(request: Request): { readonly deleted: boolean } {
  return { deleted: isFlagSet(request, 'deleted') || isFlagSet(request, 'deletedOnly') };
}

/** Ignores case, because Python clients send `True`. */
export function isFlagSet({ query }: Request, name: string): boolean {
  return query[name]?.toLowerCase() === 'true';
}
