import { Readable } from 'node:stream';
import {
  SCHEMA_TYPES,
  type Schema,
  type SchemaCatalog,
  type SchemaRegistry,
  type StoredSchema,
  type SubjectVersion,
} from '@robustmq/broker-common';
import { Pace, RobustError } from '@robustmq/core';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { allow } from './allow.ts';
import { reportChange, UNAUDITED } from './audit-changes.ts';
import { tooManyValues } from './bodies.ts';
import { invalidRequest, notReady } from './errors.ts';
import { count } from './query.ts';
import { allowAny, allowChangeOfTopics, allowSubject, maySeeAny, visibleAmong } from './schema-access.ts';
import {
  configIn,
  modeIn,
  type SchemaJson,
  schemaIn,
  sendSchemaError,
  type VersionJson,
  versionIn,
} from './schema-json.ts';
import type { AdminContext } from './server.ts';

type Route = {
  Params: { subject: string; version: string; id: string };
  Querystring: Readonly<Record<string, string | undefined>>;
};
type Request = FastifyRequest<Route>;
type Open = () => Promise<SchemaRegistry>;

/** Limit on the total size of the schemas in one listing. */
const LISTED_BYTES = 33_554_432;
/** Characters of a listing per written chunk. */
const CHUNK_LENGTH = 65_536;
const NOT_SET = { hint: 'Add ?defaultToGlobal=true to get the effective setting' };

/** The API of Confluent's Schema Registry, at the paths that its clients expect. */
export function schemaRoutes(server: FastifyInstance, context: AdminContext): void {
  const open: Open = () => context.schemas?.()?.registry() ?? Promise.reject(notReady());
  server.register((app, _options, done) => {
    // clients send JSON under four different content types
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'string' }, async (_: unknown, text: string) => jsonOf(text));
    app.setErrorHandler((error, request, reply) => sendSchemaError(error, request, reply, context.logger));
    idRoutes(app, open, context);
    subjectRoutes(app, open, context);
    changeRoutes(app, open, context);
    configRoutes(app, open, context);
    modeRoutes(app, open, context);
    registryRoutes(app, context);
    done();
  });
}

function idRoutes(app: FastifyInstance, open: Open, { clock }: AdminContext): void {
  const find = async (request: Request): Promise<{ registry: SchemaRegistry; stored: StoredSchema }> => {
    const id = /^\d{1,10}$/.test(request.params.id) ? Number(request.params.id) : request.params.id;
    const registry = await open();
    const catalog = await registry.catalog(id);
    const stored = catalog.schema(id);
    const pace = new Pace(clock);
    // another node may have just added the schema to the client's subject
    if (!(await maySeeAny(request, catalog.subjectsWith(stored.id), pace)))
      await allowAny(request, (await registry.catalog()).subjectsWith(stored.id), pace);
    return { registry, stored };
  };
  const show = async (request: Request): Promise<SchemaJson> => {
    const { registry, stored } = await find(request);
    return await schemaJson(request, registry, stored);
  };
  const uses = async (request: Request, pace: Pace): Promise<{ subject: string; version: number }[][]> => {
    const { registry, stored } = await find(request);
    const catalog = await registry.catalog();
    const holders = catalog.subjectsWith(stored.id);
    const subjects = await visibleAmong(request, catalog.names(), pace, (subject) => holders.has(subject));
    const scope = scopeOf(request);
    return await pace.map(subjects, (subject) => catalog.usesIn(subject, stored.id, scope));
  };

  app.get<Route>('/schemas/ids/:id', show);
  app.get<Route>('/schemas/guids/:id', show);
  app.get<Route>('/schemas/ids/:id/schema', async (request) => (await show(request)).schema);
  app.get<Route>('/schemas/ids/:id/versions', async (request, reply) => {
    const pace = new Pace(clock);
    return sendList(reply, page(request, (await uses(request, pace)).flat()), pace);
  });
  app.get<Route>('/schemas/ids/:id/subjects', async (request, reply) => {
    const pace = new Pace(clock);
    const subjects = (await uses(request, pace)).flatMap(([first]) => first?.subject ?? []);
    return sendList(reply, page(request, subjects), pace);
  });
}

function registryRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get('/schemas/types', async (request) => {
    allow(request, 'connect');
    return SCHEMA_TYPES;
  });
  app.get('/contexts', async (request) => {
    allow(request, 'connect');
    return ['.'];
  });
  app.get('/v1/metadata/id', async (request) => {
    allow(request, 'connect');
    const clusters = { 'kafka-cluster': context.status().clusterId, 'schema-registry-cluster': 'schema-registry' };
    return { scope: { path: [], clusters }, id: '' };
  });
}

function subjectRoutes(app: FastifyInstance, open: Open, { clock }: AdminContext): void {
  const visible = (request: Request, catalog: SchemaCatalog, pace: Pace): Promise<string[]> => {
    const [prefix, scope, isDeletedOnly] = [prefixOf(request), listingScopeOf(request), isOn(request, 'deletedOnly')];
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

  app.get<Route>('/subjects', async (request, reply) => {
    const catalog = await (await open()).catalog();
    const pace = new Pace(clock);
    return sendList(reply, page(request, await visible(request, catalog, pace)), pace);
  });

  app.get<Route>('/schemas', async (request, reply) => {
    const registry = await open();
    const catalog = await registry.catalog();
    const [pace, scope, { offset, limit }] = [new Pace(clock), scopeOf(request), rangeOf(request)];
    const listed: VersionJson[] = [];
    let [seen, bytes] = [0, 0];
    for (const subject of await visible(request, catalog, pace)) {
      // it may have been deleted during this listing
      const versions = catalog.has(subject, scope) ? catalog.versions(subject, scope) : [];
      for (const version of versions.slice(isOn(request, 'latestOnly') ? -1 : 0)) {
        await pace.step();
        if (listed.length === limit) return sendList(reply, listed, pace);
        const stored = catalog.find(version.id);
        if (stored === undefined || seen++ < offset) continue;
        bytes += stored.references.reduce((sum, one) => sum + one.name.length, stored.schema.length + 100);
        if (bytes > LISTED_BYTES)
          throw invalidRequest(`the listing exceeds ${LISTED_BYTES} bytes`, 'Page through it with offset and limit');
        listed.push(await versionJson(request, registry, subject, version));
      }
    }
    return sendList(reply, listed, pace);
  });

  app.get<Route>('/subjects/:subject/versions', async (request) => {
    allowSubject(request, 'describe', request.params.subject);
    const all = (await (await open()).catalog()).versions(request.params.subject, listingScopeOf(request));
    const versions = isOn(request, 'deletedOnly') ? all.filter(({ deleted }) => deleted) : all;
    return page(request, versions).map(({ version }) => version);
  });

  app.get<Route>('/subjects/:subject/versions/:version', show);
  app.get<Route>('/subjects/:subject/versions/:version/schema', async (request) => (await show(request)).schema);
  app.get<Route>('/subjects/:subject/versions/:version/referencedby', async (request) => {
    const { catalog, subject, found } = await find(request);
    return page(request, catalog.referrers(subject, [found.version]));
  });

  app.post<Route>('/subjects/:subject', UNAUDITED, async (request) => {
    const { subject } = request.params;
    const schema = sentSchema(request, 'describe');
    const registry = await open();
    return await versionJson(
      request,
      registry,
      subject,
      await registry.lookUp(subject, schema, scopeOf(request), request.client),
    );
  });

  const test = async (request: FastifyRequest<Route & { Params: { version?: string } }>) => {
    const { subject, version } = request.params;
    const schema = sentSchema(request, 'describe');
    const registry = await open();
    const messages = await registry
      .conflicts(subject, schema, version === undefined ? undefined : versionIn(version), request.client)
      .catch((error: unknown) => {
        const isInvalid = error instanceof RobustError && error.code === 'SCHEMA_INVALID';
        if (isInvalid && isOn(request, 'verbose')) return [error.message];
        throw error;
      });
    return { is_compatible: messages.length === 0, ...(isOn(request, 'verbose') && { messages }) };
  };
  app.post<Route>('/compatibility/subjects/:subject/versions', UNAUDITED, test);
  app.post<Route>('/compatibility/subjects/:subject/versions/:version', UNAUDITED, test);
}

function changeRoutes(app: FastifyInstance, open: Open, context: AdminContext): void {
  // serializers register their schema at every start, which changes nothing
  app.post<Route>('/subjects/:subject/versions', UNAUDITED, async (request) => {
    const { subject } = request.params;
    const schema = sentSchema(request, 'write');
    const registry = await open();
    let isNew = false;
    const { id, version } = await registry.register(subject, schema, {
      normalize: isOn(request, 'normalize'),
      client: request.client,
      beforeAdding: () => {
        isNew = true;
        return allowChange(request, registry, context);
      },
    });
    if (isNew) reportChange(request, `version ${version}, id ${id}: `);
    return takesNewFields(request) ? { id, version, guid: (await registry.catalog(id)).schema(id).guid } : { id };
  });

  const remove = async (request: Request, which: () => number | 'latest' | 'all'): Promise<number[]> => {
    const { subject } = request.params;
    allowSubject(request, 'delete', subject);
    const registry = await open();
    await allowChange(request, registry, context);
    return await registry.delete(subject, which(), isOn(request, 'permanent'));
  };
  app.delete<Route>('/subjects/:subject', (request) => remove(request, () => 'all'));
  app.delete<Route>('/subjects/:subject/versions/:version', async (request) => {
    const [version] = await remove(request, () => versionIn(request.params.version));
    return version;
  });
}

/** Applies to a subject, or to the defaults if the path has none. */
function configRoutes(app: FastifyInstance, open: Open, context: AdminContext): void {
  const configOf = (catalog: SchemaCatalog, subject: string | undefined, orGlobal: boolean): object => {
    const own = catalog.ownSettings(subject);
    if (subject !== undefined && !orGlobal && (own.compatibility ?? own.normalize) === undefined)
      throw new RobustError('COMPATIBILITY_NOT_SET', `subject ${subject} has no compatibility of its own`, NOT_SET);
    return { compatibilityLevel: catalog.compatibility(subject), normalize: catalog.normalizes(subject) };
  };
  const show = async (request: Request): Promise<object> => {
    const subject: string | undefined = request.params.subject;
    if (subject === undefined) allow(request, 'describe-configs');
    else allowSubject(request, 'describe', subject);
    return configOf(await (await open()).catalog(), subject, isOn(request, 'defaultToGlobal'));
  };
  const set = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const config = configIn(request);
    await registry.configure(request.params.subject, config);
    return config;
  };
  const reset = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const before = configOf(await registry.catalog(), request.params.subject, false);
    await registry.configure(request.params.subject, { compatibility: undefined, normalize: undefined });
    return before;
  };
  app.get<Route>('/config', show);
  app.put<Route>('/config', set);
  app.delete<Route>('/config', reset);
  app.get<Route>('/config/:subject', show);
  app.put<Route>('/config/:subject', set);
  app.delete<Route>('/config/:subject', reset);
}

/** Applies to a subject, or to the default if the path has none. */
function modeRoutes(app: FastifyInstance, open: Open, context: AdminContext): void {
  const modeOf = (catalog: SchemaCatalog, subject: string | undefined, orGlobal: boolean): object => {
    const mode = subject === undefined || orGlobal ? catalog.mode(subject) : catalog.ownSettings(subject).mode;
    if (mode === undefined) throw new RobustError('MODE_NOT_SET', `subject ${subject} has no mode of its own`, NOT_SET);
    return { mode };
  };
  const show = async (request: Request): Promise<object> => {
    const subject: string | undefined = request.params.subject;
    if (subject === undefined) allow(request, 'connect');
    else allowSubject(request, 'describe', subject);
    return modeOf(await (await open()).catalog(), subject, isOn(request, 'defaultToGlobal'));
  };
  const set = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const mode = modeIn(request);
    await registry.configure(request.params.subject, { mode });
    return { mode };
  };
  const reset = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const before = modeOf(await registry.catalog(), request.params.subject, false);
    await registry.configure(request.params.subject, { mode: undefined });
    return before;
  };
  app.get<Route>('/mode', show);
  app.put<Route>('/mode', set);
  app.delete<Route>('/mode', reset);
  app.get<Route>('/mode/:subject', show);
  app.put<Route>('/mode/:subject', set);
  app.delete<Route>('/mode/:subject', reset);
}

/**
 * The registry, if the client may change the settings of the path's subject, or the defaults.
 * @throws NOT_AUTHORIZED
 */
async function openToConfigure(request: Request, open: Open, context: AdminContext): Promise<SchemaRegistry> {
  const subject: string | undefined = request.params.subject;
  if (subject === undefined) allow(request, 'alter-configs');
  else allowSubject(request, 'alter-configs', subject);
  const registry = await open();
  if (subject !== undefined) await allowChange(request, registry, context);
  return registry;
}

/** A topic also uses the subjects that its schemas refer to. @throws NOT_AUTHORIZED */
async function allowChange(request: Request, registry: SchemaRegistry, context: AdminContext): Promise<void> {
  const subjects = (await registry.catalog()).withDependents(request.params.subject);
  await allowChangeOfTopics(request, context.storage(), subjects, new Pace(context.clock));
}

/**
 * Requires permission on the referenced subjects too, since a response about a schema reveals information about them.
 */
function sentSchema(request: Request, operation: 'write' | 'describe'): Schema {
  allowSubject(request, operation, request.params.subject);
  const schema = schemaIn(request);
  for (const { subject } of schema.references) allowSubject(request, 'describe', subject);
  return schema;
}

async function versionJson(
  request: Request,
  registry: SchemaRegistry,
  subject: string,
  { version, id }: SubjectVersion,
): Promise<VersionJson> {
  return { subject, version, id, ...(await schemaJson(request, registry, (await registry.catalog(id)).schema(id))) };
}

async function schemaJson(request: Request, registry: SchemaRegistry, stored: StoredSchema): Promise<SchemaJson> {
  const { type, references, guid } = stored;
  return {
    ...(takesNewFields(request) && { guid }),
    ...(type !== 'AVRO' && { schemaType: type }),
    ...(references.length > 0 && { references }),
    schema: await registry.render(
      stored,
      request.query.format === 'serialized' ? 'serialized' : 'text',
      request.client,
    ),
  };
}

/** Older clients fail on unknown fields. Python's client sends the first header only with a body. */
function takesNewFields({ headers }: Request): boolean {
  return (headers['confluent-accept-unknown-properties'] ?? headers['confluent-client-version']) !== undefined;
}

/** Writes a JSON array in chunks, so that a long one does not block the event loop. */
function sendList(reply: FastifyReply, items: readonly unknown[], pace: Pace): FastifyReply {
  async function* chunks(): AsyncGenerator<string> {
    let chunk = '[';
    for (const [at, item] of items.entries()) {
      chunk += (at === 0 ? '' : ',') + JSON.stringify(item);
      if (chunk.length < CHUNK_LENGTH) continue;
      yield chunk;
      chunk = '';
      await pace.turn();
    }
    yield `${chunk}]`;
  }
  return reply.type('application/json; charset=utf-8').send(Readable.from(chunks()));
}

function page<Item>(request: Request, items: readonly Item[]): Item[] {
  const { offset, limit } = rangeOf(request);
  return items.slice(offset, offset + limit);
}

function rangeOf({ query: { offset = '0', limit = '-1' } }: Request): { offset: number; limit: number } {
  return {
    offset: count('offset', offset),
    limit: limit.startsWith('-') ? Number.POSITIVE_INFINITY : count('limit', limit),
  };
}

/** `:*:` means all of Confluent's contexts; this registry has only one. */
function prefixOf({ query }: Request): string {
  return (query.subjectPrefix ?? '').replace(/^:[*.]:/, '');
}

function scopeOf(request: Request): { readonly deleted: boolean } {
  return { deleted: isOn(request, 'deleted') };
}

function listingScopeOf(request: Request): { readonly deleted: boolean } {
  return { deleted: isOn(request, 'deleted') || isOn(request, 'deletedOnly') };
}

/** Python's clients write `True`. */
function isOn({ query }: Request, name: string): boolean {
  return query[name]?.toLowerCase() === 'true';
}

function jsonOf(text: string): unknown {
  const refusal = tooManyValues(text);
  if (refusal !== undefined) throw refusal;
  try {
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    throw invalidRequest('the body is not JSON');
  }
}
