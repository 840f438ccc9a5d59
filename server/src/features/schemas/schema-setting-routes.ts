/** Schema registry routes for the compatibility level and the mode. */
import type { SchemaCatalog, SchemaRegistry } from '@robustmq/broker-common/internal/schemas';
import { RobustError } from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { NamedRequest } from '../../admin/check-requests.ts';
import type { AdminContext } from '../../admin/context.ts';
import { allowSubject } from './schema-access.ts';
import { CONFIG_BODY, type ConfigBody, configIn, MODE_BODY, modeIn } from './schema-json.ts';
import { registryRoute } from './schema-openapi.ts';
import { allowChange, isFlagSet, type OpenRegistry, type Request, type Route } from './schema-request.ts';

type ConfigRoute = Route & { Body: ConfigBody };
type ModeRoute = Route & { Body: { mode: string } };

const NOT_SET = { hint: 'Add ?defaultToGlobal=true to get the effective setting' };

/** Routes for the compatibility level of a subject, or for the default if the path names no subject. */
export function configRoutes(app: FastifyInstance, open: OpenRegistry, context: AdminContext): void {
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
    return configOf(await (await open()).catalog(), subject, isFlagSet(request, 'defaultToGlobal'));
  };
  const set = async (request: FastifyRequest<ConfigRoute>): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const config = configIn(request.body);
    await registry.configure(request.params.subject, config);
    return config;
  };
  const reset = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const before = configOf(await registry.catalog(), request.params.subject, false);
    await registry.configure(request.params.subject, { compatibility: undefined, normalize: undefined });
    return before;
  };
  app.get<Route>('/config', registryRoute({ summary: 'The default compatibility level' }), show);
  app.put<ConfigRoute>(
    '/config',
    registryRoute({ summary: 'Sets the default compatibility level', authorize, body: CONFIG_BODY }),
    set,
  );
  app.delete<Route>('/config', registryRoute({ summary: 'Resets the default compatibility level', authorize }), reset);
  app.get<Route>(
    '/config/:subject',
    registryRoute({ summary: 'The compatibility level of a subject', query: ['defaultToGlobal'] }),
    show,
  );
  app.put<ConfigRoute>(
    '/config/:subject',
    registryRoute({ summary: 'Sets the compatibility level of a subject', authorize, body: CONFIG_BODY }),
    set,
  );
  app.delete<Route>(
    '/config/:subject',
    registryRoute({ summary: 'Resets the compatibility level of a subject', authorize }),
    reset,
  );
}

/** Routes for the mode of a subject, or for the default if the path names no subject. */
export function modeRoutes(app: FastifyInstance, open: OpenRegistry, context: AdminContext): void {
  const modeOf = (catalog: SchemaCatalog, subject: string | undefined, orGlobal: boolean): object => {
    const mode = subject === undefined || orGlobal ? catalog.registryMode(subject) : catalog.ownMode(subject);
    if (mode === undefined) throw new RobustError('MODE_NOT_SET', `subject ${subject} has no mode of its own`, NOT_SET);
    return { mode };
  };
  const show = async (request: Request): Promise<object> => {
    const subject: string | undefined = request.params.subject;
    if (subject === undefined) allow(request, 'connect');
    else allowSubject(request, 'describe', subject);
    return modeOf(await (await open()).catalog(), subject, isFlagSet(request, 'defaultToGlobal'));
  };
  const set = async (request: FastifyRequest<ModeRoute>): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const mode = modeIn(request.body.mode);
    await registry.setMode(request.params.subject, mode, isFlagSet(request, 'force'));
    return { mode };
  };
  const reset = async (request: Request): Promise<object> => {
    const registry = await openToConfigure(request, open, context);
    const before = modeOf(await registry.catalog(), request.params.subject, false);
    await registry.configure(request.params.subject, { mode: undefined });
    return before;
  };
  app.get<Route>('/mode', registryRoute({ summary: 'The default mode' }), show);
  app.put<ModeRoute>(
    '/mode',
    registryRoute({ summary: 'Sets the default mode', authorize, query: ['force'], body: MODE_BODY }),
    set,
  );
  app.delete<Route>('/mode', registryRoute({ summary: 'Resets the default mode', authorize }), reset);
  app.get<Route>(
    '/mode/:subject',
    registryRoute({ summary: 'The mode of a subject', query: ['defaultToGlobal'] }),
    show,
  );
  app.put<ModeRoute>(
    '/mode/:subject',
    registryRoute({ summary: 'Sets the mode of a subject', authorize, query: ['force'], body: MODE_BODY }),
    set,
  );
  app.delete<Route>('/mode/:subject', registryRoute({ summary: 'Resets the mode of a subject', authorize }), reset);
}

function authorize(request: NamedRequest): void {
  const subject: string | undefined = request.params.subject;
  if (subject === undefined) allow(request, 'alter-configs');
  else allowSubject(request, 'alter-configs', subject);
}

/** The registry, if the client may alter the topics that use the path's subject. @throws NOT_AUTHORIZED */
async function openToConfigure(request: Request, open: OpenRegistry, context: AdminContext): Promise<SchemaRegistry> {
  const subject: string | undefined = request.params.subject;
  const registry = await open();
  if (subject !== undefined) await allowChange(request, registry, context);
  return registry;
}
