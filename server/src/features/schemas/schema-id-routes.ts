/** Schema registry routes that find a schema by its id or guid. */

import type { SchemaRegistry, StoredSchema } from '@robustmq/broker-common/internal/schemas';
import type { StorageAdapter } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { FastifyInstance } from 'fastify';
import { mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { allowAnySubject, maySeeAny, visibleAmong } from './schema-access.ts';
import type { SchemaJson } from './schema-json.ts';
import { PAGING_PARAMETERS, registryRoute } from './schema-openapi.ts';
import { type OpenRegistry, page, type Request, type Route, scopeOf } from './schema-request.ts';
import { schemaJson, sendList } from './schema-response.ts';

const NUMERIC_ID = /^\d{1,10}$/;

export function idRoutes(app: FastifyInstance, open: OpenRegistry, context: AdminContext): void {
  const { clock } = context;
  const find = async (request: Request): Promise<{ registry: SchemaRegistry; stored: StoredSchema }> => {
    const id = NUMERIC_ID.test(request.params.id) ? Number(request.params.id) : request.params.id;
    const registry = await open();
    const catalog = await registry.catalog(id);
    if (typeof id === 'number' && catalog.find(id) === undefined) await registry.ids.sources?.copy({ id });
    const stored = catalog.schema(id);
    const pace = new Pace(clock);
    // another node may have just added the schema to the client's subject
    if (!(await maySeeAny(request, catalog.subjectsWith(stored.id), pace)))
      await allowAnySubject(request, (await registry.catalog()).subjectsWith(stored.id), pace);
    return { registry, stored };
  };
  const show = async (request: Request): Promise<SchemaJson> => {
    const { registry, stored } = await find(request);
    if (NUMERIC_ID.test(request.params.id)) await checkId(request, registry, stored.id, context.storage());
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

  app.get<Route>(
    '/schemas/ids/:id',
    registryRoute({ summary: 'A schema by its id', query: ['format', 'subject'] }),
    show,
  );
  app.get<Route>('/schemas/guids/:id', registryRoute({ summary: 'A schema by its guid', query: ['format'] }), show);
  app.get<Route>(
    '/schemas/ids/:id/schema',
    registryRoute({ summary: 'The text of a schema', query: ['format', 'subject'] }),
    async (request) => (await show(request)).schema,
  );
  app.get<Route>(
    '/schemas/ids/:id/versions',
    registryRoute({ summary: 'Subject versions that use this schema', query: PAGING_PARAMETERS }),
    async (request, reply) => {
      const pace = new Pace(clock);
      return sendList(reply, page(request, (await uses(request, pace)).flat()), pace);
    },
  );
  app.get<Route>(
    '/schemas/ids/:id/subjects',
    registryRoute({ summary: 'Subjects that contain this schema', query: PAGING_PARAMETERS }),
    async (request, reply) => {
      const pace = new Pace(clock);
      const subjects = (await uses(request, pace)).flatMap(([first]) => first?.subject ?? []);
      return sendList(reply, page(request, subjects), pace);
    },
  );
}

/** Refuses an id that may be a source's. Some deserializers send the subject, which names the topic that they read. */
async function checkId(request: Request, { ids }: SchemaRegistry, id: number, storage: StorageAdapter): Promise<void> {
  const name = /^(.+)-(key|value)$/.exec(request.query.subject ?? '')?.[1];
  const topic = name !== undefined && mayDo(request, 'describe', { type: 'topic', name }) && storage.topic(name);
  if (topic) await ids.check(id, topic);
  else
    ids.checkKnown(
      id,
      (source) => servicesOf(storage).mirrors.hasMirrors(source) || servicesOf(storage).mirrors.hasPromoted(source),
    );
}
