import type { JsonSchema } from '@robustmq/core';
import type { JsonObject } from '@robustmq/core/internal/config';
import { INSTANCE_NAME } from '@robustmq/core/internal/settings';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { ADDED_ENGINES, DEFAULT_ENGINE } from '../../admin/paths.ts';
import { type AddRequest, EngineChanges } from './engine-changes.ts';
import { checkRequestSettings, REQUEST_SETTINGS } from './templates.ts';

const NAME: JsonSchema = { type: 'string', ...INSTANCE_NAME };
const SETTINGS: JsonSchema = { type: 'object', description: `Any of: ${REQUEST_SETTINGS.join(', ')}` };

const ADD = objectSchema(['name', 'use'], {
  name: NAME,
  use: { ...NAME, description: "The engine's name, such as s3" },
  template: { ...NAME, description: 'An entry of engineTemplates; needed if the engine has several' },
  settings: SETTINGS,
});

const ALTER = objectSchema(['settings'], { settings: SETTINGS });

const SET_DEFAULT = objectSchema([], {
  instance: { ...NAME, description: "Without it, the configuration's default applies again" },
});

/** Settings are checked before anything else can fail, because the audit log records the body of a failed request. */
export function engineRoutes(app: FastifyInstance, context: AdminContext): void {
  const changes = (): EngineChanges => context.services.get(EngineChanges);

  app.get(
    ADDED_ENGINES,
    documented({
      summary: 'The added engine instances as a configuration, without secrets',
      responses: { 200: 'the configuration' },
    }),
    async (request) => {
      allow(request, 'alter');
      return await changes().export();
    },
  );

  app.post<{ Body: AddRequest }>(
    ADDED_ENGINES,
    documented({
      summary: 'Adds an engine instance, after every node has probed it',
      authorize: (request) => allow(request, 'alter'),
      body: ADD,
      responses: { 201: 'the instance', 400: 'error' },
    }),
    async (request, reply) => {
      const { body } = request;
      checkRequestSettings(body.settings ?? {});
      return reply.code(201).send(await changes().add(body));
    },
  );

  app.patch<ByName & { Body: { settings: JsonObject } }>(
    `${ADDED_ENGINES}/:name`,
    documented({
      summary: 'Changes settings of an added instance; each node applies them at its next start',
      authorize: (request) => allow(request, 'alter'),
      body: ALTER,
      responses: { 200: 'the instance', 400: 'error' },
    }),
    async (request) => {
      const { settings } = request.body;
      checkRequestSettings(settings);
      return await changes().alter(request.params.name, settings);
    },
  );

  app.delete<ByName & { Querystring: { keepObjects?: string } }>(
    `${ADDED_ENGINES}/:name`,
    documented({
      summary: 'Removes an added instance that no topic uses, once deleted records have left its store',
      query: { keepObjects: 'If present, leaves those records in the store' },
      authorize: (request) => allow(request, 'alter'),
      responses: { 204: 'done', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      await changes().remove(request.params.name, { keepObjects: request.query.keepObjects !== undefined });
      return reply.code(204).send();
    },
  );

  app.put<{ Body: { instance?: string } }>(
    DEFAULT_ENGINE,
    documented({
      summary: 'Sets the default engine instance for all nodes',
      authorize: (request) => allow(request, 'alter'),
      body: SET_DEFAULT,
      responses: { 204: 'done', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      await changes().setDefault(request.body.instance);
      return reply.code(204).send();
    },
  );
}
