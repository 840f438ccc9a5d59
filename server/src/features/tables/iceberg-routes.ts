/** The read-only part of Iceberg's REST catalog (`open-api/rest-catalog-open-api.yaml` in apache/iceberg). */
import type { Operation } from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { documented, type RouteDescription, type RouteOptions } from '../../admin/openapi.ts';
import { parseCount } from '../../admin/query.ts';
import { ICEBERG_ERROR_SCHEMA, IcebergError, sendIcebergError } from './iceberg-errors.ts';
import { ICEBERG } from './paths.ts';
import { findTable, type NamedTable, tablePage, tablesOf, unknownTable, visibleTables } from './table-lookup.ts';

type InNamespace = { Params: { namespace: string } };
type ByTable = { Params: { namespace: string; table: string } };
type Paging = { pageToken?: string; pageSize?: string };

const NAMESPACE = 'topics';
const LEVEL_SEPARATOR = '\x1f';
const MAX_PAGE_SIZE = 1000;

const NAMESPACE_PATH = '/v1/namespaces/:namespace';
const TABLE_PATH = `${NAMESPACE_PATH}/tables/:table`;

const ENDPOINTS = [
  'GET /v1/{prefix}/namespaces',
  'GET /v1/{prefix}/namespaces/{namespace}',
  'HEAD /v1/{prefix}/namespaces/{namespace}',
  'GET /v1/{prefix}/namespaces/{namespace}/tables',
  'GET /v1/{prefix}/namespaces/{namespace}/tables/{table}',
  'HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}',
  'POST /v1/{prefix}/namespaces/{namespace}/tables/{table}/metrics',
];

export function icebergRoutes(server: FastifyInstance, context: AdminContext): void {
  server.register(
    (app, _options, done) => {
      // no route uses a body
      app.removeAllContentTypeParsers();
      app.addContentTypeParser('*', { parseAs: 'buffer' }, async () => undefined);
      app.setErrorHandler((error, request, reply) => sendIcebergError(error, request, reply, context.logger));
      app.setNotFoundHandler((request, reply) =>
        sendIcebergError(unsupported(request), request, reply, context.logger),
      );
      app.get('/v1/config', catalogRoute('its configuration and endpoints'), async (request) => {
        allow(request, 'connect');
        return { defaults: {}, overrides: {}, endpoints: ENDPOINTS };
      });
      namespaceRoutes(app);
      catalogTableRoutes(app, context);
      done();
    },
    { prefix: ICEBERG },
  );
}

function namespaceRoutes(app: FastifyInstance): void {
  app.get<{ Querystring: { parent?: string } }>(
    '/v1/namespaces',
    catalogRoute(`the only namespace, ${NAMESPACE}`, { query: ['parent'] }),
    async (request) => {
      allow(request, 'connect');
      const { parent = '' } = request.query;
      if (parent !== '') checkNamespace(parent);
      return { namespaces: parent === '' ? [[NAMESPACE]] : [] };
    },
  );

  app.get<InNamespace>(NAMESPACE_PATH, catalogRoute('a namespace'), async (request, reply) => {
    allow(request, 'connect');
    checkNamespace(request.params.namespace);
    return request.method === 'HEAD' ? reply.code(204).send() : { namespace: [NAMESPACE], properties: {} };
  });
}

function catalogTableRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get<InNamespace & { Querystring: Paging }>(
    `${NAMESPACE_PATH}/tables`,
    catalogRoute('the names of the tables', { query: ['pageToken', 'pageSize'] }),
    async (request) => {
      checkNamespace(request.params.namespace);
      const loadable = visibleTables(request, context).filter(isLoadable);
      const { tables, next = null } = tablePage(loadable, request.query.pageToken ?? '', pageSizeOf(request.query));
      return { identifiers: tables.map(({ name }) => ({ namespace: [NAMESPACE], name })), 'next-page-token': next };
    },
  );

  app.get<ByTable>(TABLE_PATH, catalogRoute("a table's metadata"), async (request, reply) => {
    const isHead = request.method === 'HEAD';
    const { id, name } = findLoadable(request, context, isHead ? 'describe' : 'read');
    if (isHead) return reply.code(204).send();
    const table = await tablesOf(context)?.load(id);
    if (table === undefined) throw unknownTable(name);
    return { 'metadata-location': table.metadataLocation, metadata: table.metadata, config: table.readerConfig };
  });

  app.post<ByTable>(
    `${TABLE_PATH}/metrics`,
    catalogRoute("accepts and discards a reader's scan report", {
      responses: { 204: 'accepted', 404: 'error' },
      config: { isReadOnly: true },
    }),
    async (request, reply) => {
      findLoadable(request, context, 'read');
      return reply.code(204).send();
    },
  );
}

function catalogRoute(summary: string, rest: Partial<RouteDescription> = {}): RouteOptions {
  return documented({
    summary: `Iceberg REST catalog: ${summary}`,
    responses: { 200: "as in Iceberg's specification", 403: 'error' },
    errorSchema: ICEBERG_ERROR_SCHEMA,
    ...rest,
  });
}

function unsupported({ method, url }: FastifyRequest): IcebergError {
  const route = `${method} ${url.split('?')[0]?.slice(0, 200)}`;
  if (method === 'GET' || method === 'HEAD')
    return new IcebergError(404, 'NotFoundException', `there is no ${route}. ${ICEBERG}/v1/config lists the endpoints`);
  const reason = route.endsWith('/oauth/tokens')
    ? 'this catalog issues no tokens. Use HTTP basic authentication, or a token from your identity provider'
    : 'this catalog is read-only. Publish to the topic to add rows, and delete a table with `robust-server table drop`';
  return new IcebergError(406, 'UnsupportedOperationException', `${route} is not supported: ${reason}`);
}

function checkNamespace(namespace: string): void {
  if (namespace === NAMESPACE) return;
  const message = `there is no namespace ${JSON.stringify(namespace.slice(0, 100))}. All tables are in "${NAMESPACE}"`;
  throw new IcebergError(404, 'NoSuchNamespaceException', message);
}

/** The specification requires the whole list for a client that sends no `pageToken`, not even an empty one. */
function pageSizeOf({ pageToken, pageSize = `${MAX_PAGE_SIZE}` }: Paging): number {
  const size = parseCount('pageSize', pageSize);
  if (size === 0) throw invalidRequest('pageSize must be at least 1');
  return pageToken === undefined ? Number.POSITIVE_INFINITY : Math.min(size, MAX_PAGE_SIZE);
}

function findLoadable(request: FastifyRequest<ByTable>, context: AdminContext, operation: Operation): NamedTable {
  // clients split an unquoted `topics.orders.eu` into the namespace `topics.orders` and the table `eu`
  const [namespace = '', ...levels] = request.params.namespace.split(LEVEL_SEPARATOR);
  checkNamespace(namespace);
  const name = [...levels, request.params.table].join('.');
  // Spark tries `topics.orders.snapshots` as a table first, and only after a 404 as a metadata table of `orders`
  if (levels.length > 0 && !mayDo(request, operation, { type: 'topic', name })) throw unknownTable(name);
  const table = findTable(request, context, operation, name);
  if (isLoadable(table)) return table;
  const state = table.state === 'dropping' ? 'is being dropped' : 'has no files yet';
  throw new IcebergError(
    404,
    'NoSuchTableException',
    `table ${table.name} ${state}. See \`robust-server table describe\``,
  );
}

function isLoadable({ state, location }: NamedTable): boolean {
  return state !== 'dropping' && location !== undefined;
}
