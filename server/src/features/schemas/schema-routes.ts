import { SCHEMA_TYPES, Schemas } from '@robustmq/broker-common/internal/schemas';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { parseBody } from '../../admin/bodies.ts';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { idRoutes } from './schema-id-routes.ts';
import { sendSchemaError } from './schema-json.ts';
import { registryRoute } from './schema-openapi.ts';
import type { OpenRegistry } from './schema-request.ts';
import { configRoutes, modeRoutes } from './schema-setting-routes.ts';
import { changeRoutes, lookupRoutes, subjectRoutes } from './schema-subject-routes.ts';
import { subjectOverviewRoutes } from './subject-overview-routes.ts';

export const feature: NodeFeature = (app, context, { config }) => {
  schemaRoutes(app, context, async () => {
    // throws until the storage is served, by which time the mirror guards the ids
    if (config.sources?.some(({ schemaRegistry }) => schemaRegistry)) context.storage();
    return await context.services.get(Schemas).registry();
  });
  subjectOverviewRoutes(app, context);
};

/** The API of Confluent's Schema Registry, at the paths that its clients expect. */
function schemaRoutes(server: FastifyInstance, context: AdminContext, open: OpenRegistry): void {
  server.register((app, _options, done) => {
    // clients send JSON under four different content types
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'string' }, async (_: unknown, text: string) => parseBody(text));
    app.setErrorHandler((error, request, reply) => sendSchemaError(error, request, reply, context.logger));
    idRoutes(app, open, context);
    subjectRoutes(app, open, context);
    lookupRoutes(app, open);
    changeRoutes(app, open, context);
    configRoutes(app, open, context);
    modeRoutes(app, open, context);
    registryRoutes(app, context);
    done();
  });
}

function registryRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get('/schemas/types', registryRoute({ summary: 'Supported schema types' }), async (request) => {
    allow(request, 'connect');
    return SCHEMA_TYPES;
  });
  app.get('/contexts', registryRoute({ summary: 'The default context, which is the only one' }), async (request) => {
    allow(request, 'connect');
    return ['.'];
  });
  app.get('/v1/metadata/id', registryRoute({ summary: 'The id of the cluster' }), async (request) => {
    allow(request, 'connect');
    const clusters = { 'kafka-cluster': context.status().clusterId, 'schema-registry-cluster': 'schema-registry' };
    return { scope: { path: [], clusters }, id: '' };
  });
}
