/** Schema registry routes for subjects and their versions. */
import type { SchemaCatalog } from '@robustmq/broker-common/internal/schemas';
import { RobustError } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { reportChange } from '../../admin/audit-changes.ts';
import type { NamedRequest } from '../../admin/check-requests.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { allowSubject, visibleAmong } from './schema-access.ts';
import { importIn, type VersionJson, versionIn } from './schema-json.ts';
import { PAGING_PARAMETERS, registryRoute } from './schema-openapi.ts';
import {
  allowChange,
  isFlagSet,
  listingScopeOf,
  type OpenRegistry,
  page,
  prefixOf,
  type Request,
  type Route,
  rangeOf,
  type SchemaRoute,
  schemaChecks,
  schemaFromRequest,
  scopeOf,
} from './schema-request.ts';
import { acceptsUnknownFields, sendList, versionJson } from './schema-response.ts';

/** Limit on the total size of the schemas in one listing. */
const MAX_LISTING_BYTES = 33_554_432;

export function subjectRoutes(app: FastifyInstance, open: OpenRegistry, { clock }: AdminContext): void {
  const visible = (request: Request, catalog: SchemaCatalog, pace: Pace): Promise<string[]> => {
    const [prefix, scope, isDeletedOnly] = [
      prefixOf(request),
      listingScopeOf(request),
      isFlagSet(request, 'deletedOnly'),
    ];
    const isWanted = (subject: string): boolean =>
      subject.startsWith(prefix) && catalog.has(subject, scope) && !(isDeletedOnly && catalog.has(subject));
    return visibleAmong(request, catalog.names(), pace, isWanted);
  };
  const find = async (request: Request) => {
    const { subject, version } = request.params;
    allowSubject(request, 'describe', subject);
    const registry = await open();
    const catalog = await registry.catalog();
    return { registry, catalog, subject, found: catalog.version(subject, versionIn(version), scopeOf(request)) };
  };
  const show = async (request: Request): Promise<VersionJson> => {
    const { registry, subject, found } = await find(request);
    return await versionJson(request, registry, subject, found);
  };

  app.get<Route>(
    '/subjects',
    registryRoute({ summary: 'Subject names', query: ['subjectPrefix', 'deletedOnly', ...PAGING_PARAMETERS] }),
    async (request, reply) => {
      const catalog = await (await open()).catalog();
      const pace = new Pace(clock);
      return sendList(reply, page(request, await visible(request, catalog, pace)), pace);
    },
  );

  app.get<Route>(
    '/schemas',
    registryRoute({
      summary: 'Versions of all subjects',
      query: ['subjectPrefix', 'latestOnly', ...PAGING_PARAMETERS],
    }),
    async (request, reply) => {
      const registry = await open();
      const catalog = await registry.catalog();
      const [pace, scope, { offset, limit }] = [new Pace(clock), scopeOf(request), rangeOf(request)];
      const listed: VersionJson[] = [];
      let [seen, bytes] = [0, 0];
      for (const subject of await visible(request, catalog, pace)) {
        // the subject may have been deleted during this listing
        const versions = catalog.has(subject, scope) ? catalog.versions(subject, scope) : [];
        for (const version of versions.slice(isFlagSet(request, 'latestOnly') ? -1 : 0)) {
          await pace.step();
          if (listed.length === limit) return sendList(reply, listed, pace);
          const stored = catalog.find(version.id);
          if (stored === undefined || seen++ < offset) continue;
          bytes += stored.references.reduce((sum, one) => sum + one.name.length, stored.schema.length + 100);
          if (bytes > MAX_LISTING_BYTES)
            throw invalidRequest(
              `the listing exceeds ${MAX_LISTING_BYTES} bytes`,
              'Page through it with offset and limit',
            );
          listed.push(await versionJson(request, registry, subject, version));
        }
      }
      return sendList(reply, listed, pace);
    },
  );

  app.get<Route>(
    '/subjects/:subject/versions',
    registryRoute({ summary: 'Version numbers', query: ['deletedOnly', ...PAGING_PARAMETERS] }),
    async (request) => {
      allowSubject(request, 'describe', request.params.subject);
      const all = (await (await open()).catalog()).versions(request.params.subject, listingScopeOf(request));
      const versions = isFlagSet(request, 'deletedOnly') ? all.filter(({ deleted }) => deleted) : all;
      return page(request, versions).map(({ version }) => version);
    },
  );

  app.get<Route>(
    '/subjects/:subject/versions/:version',
    registryRoute({ summary: 'One version, by number or latest', query: ['deleted', 'format'] }),
    show,
  );
  app.get<Route>(
    '/subjects/:subject/versions/:version/schema',
    registryRoute({ summary: 'The text of a version', query: ['deleted', 'format'] }),
    async (request) => (await show(request)).schema,
  );
  app.get<Route>(
    '/subjects/:subject/versions/:version/referencedby',
    registryRoute({ summary: 'Ids of the schemas that refer to this version', query: ['offset', 'limit'] }),
    async (request) => {
      const { catalog, subject, found } = await find(request);
      return page(request, catalog.referrers(subject, [found.version]));
    },
  );
}

/** Requests that send a schema but change nothing. */
export function lookupRoutes(app: FastifyInstance, open: OpenRegistry): void {
  const readOnly = { ...schemaChecks('describe'), config: { isReadOnly: true } };

  app.post<SchemaRoute>(
    '/subjects/:subject',
    registryRoute({ summary: 'Looks up the version of this schema', query: ['deleted', 'format'], ...readOnly }),
    async (request) => {
      const { subject } = request.params;
      const schema = schemaFromRequest(request);
      const registry = await open();
      return await versionJson(
        request,
        registry,
        subject,
        await registry.lookUp(subject, schema, scopeOf(request), request.client),
      );
    },
  );

  const test = async (request: FastifyRequest<SchemaRoute & { Params: { version?: string } }>) => {
    const { subject, version } = request.params;
    const schema = schemaFromRequest(request);
    const registry = await open();
    const messages = await registry
      .conflicts(subject, schema, version === undefined ? undefined : versionIn(version), request.client)
      .catch((error: unknown) => {
        const isInvalid = error instanceof RobustError && error.code === 'SCHEMA_INVALID';
        if (isInvalid && isFlagSet(request, 'verbose')) return [error.message];
        throw error;
      });
    return { is_compatible: messages.length === 0, ...(isFlagSet(request, 'verbose') && { messages }) };
  };
  app.post<SchemaRoute>(
    '/compatibility/subjects/:subject/versions',
    registryRoute({ summary: 'Whether the schema could be the next version', query: ['verbose'], ...readOnly }),
    test,
  );
  app.post<SchemaRoute>(
    '/compatibility/subjects/:subject/versions/:version',
    registryRoute({ summary: 'Whether the schema is compatible with this version', query: ['verbose'], ...readOnly }),
    test,
  );
}

export function changeRoutes(app: FastifyInstance, open: OpenRegistry, context: AdminContext): void {
  // audited only when a version is added, because serializers register the same schema at every start
  app.post<SchemaRoute>(
    '/subjects/:subject/versions',
    registryRoute({
      summary: 'Registers a schema, if it is compatible, and returns its id',
      query: ['normalize'],
      ...schemaChecks('write'),
      config: { isUnaudited: true },
    }),
    async (request) => {
      const { subject } = request.params;
      const schema = schemaFromRequest(request);
      const registry = await open();
      let isNew = false;
      const beforeAdding = (): Promise<void> => {
        isNew = true;
        return allowChange(request, registry, context);
      };
      const { client } = request;
      const imported = importIn(request.body);
      if (imported !== undefined) {
        // all subjects share the ids, so an import decides how other topics' records are read
        allow(request, 'alter-configs');
        await beforeAdding();
      }
      const { id, version } = await (imported === undefined
        ? registry.register(subject, schema, { normalize: isFlagSet(request, 'normalize'), client, beforeAdding })
        : registry.import(subject, schema, imported, client));
      if (isNew) reportChange(request, `version ${version}, id ${id}: `);
      return acceptsUnknownFields(request)
        ? { id, version, guid: (await registry.catalog(id)).schema(id).guid }
        : { id };
    },
  );

  const authorize = (request: NamedRequest): void => allowSubject(request, 'delete', request.params.subject);
  const remove = async (request: Request, which: () => number | 'latest' | 'all'): Promise<number[]> => {
    const { subject } = request.params;
    const registry = await open();
    await allowChange(request, registry, context);
    return await registry.delete(subject, which(), isFlagSet(request, 'permanent'));
  };
  app.delete<Route>(
    '/subjects/:subject',
    registryRoute({ summary: 'Deletes all versions of a subject', query: ['permanent'], authorize }),
    (request) => remove(request, () => 'all'),
  );
  app.delete<Route>(
    '/subjects/:subject/versions/:version',
    registryRoute({ summary: 'Deletes one version', query: ['permanent'], authorize }),
    async (request) => {
      const [version] = await remove(request, () => versionIn(request.params.version));
      return version;
    },
  );
}
