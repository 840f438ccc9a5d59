import type { Operation, Resource } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { allow, mayDo } from './allow.ts';
import { invalidRequest } from './errors.ts';
import { documented } from './openapi.ts';

export interface PermissionsJson {
  readonly operations: readonly Operation[];
}

const OPERATIONS: readonly Operation[] = [
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'alter-configs',
  'describe-configs',
];
const RESOURCE_TYPES: readonly Resource['type'][] = ['cluster', 'topic', 'group', 'mqtt-topic', 'transactional-id'];

export function permissionRoutes(app: FastifyInstance): void {
  app.get<{ Querystring: { readonly resource?: string; readonly name?: string } }>(
    '/api/v1/permissions',
    documented({
      summary: 'The operations that the caller may do on a resource',
      query: ['resource', 'name'],
      responses: { 200: 'the operations', 400: 'error' },
    }),
    async (request): Promise<PermissionsJson> => {
      allow(request, 'describe');
      const { resource = 'cluster', name = '' } = request.query;
      const type = RESOURCE_TYPES.find((known) => known === resource);
      if (type === undefined || typeof name !== 'string')
        throw invalidRequest('specify one resource', `The types are ${RESOURCE_TYPES.join(', ')}`);
      const about: Resource = type === 'cluster' ? { type } : { type, name };
      return { operations: OPERATIONS.filter((operation) => mayDo(request, operation, about)) };
    },
  );
}
