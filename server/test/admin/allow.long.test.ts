import { readdir, readFile } from 'node:fs/promises';
import { DelayedMessages } from '@robustmq/broker-common/internal/delayed';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { systemClock } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { AdminServer } from '../../src/admin/server.ts';
import { nodeFeatures } from '../../src/features/registry.ts';
import { TableService } from '../../src/features/tables/table-lookup.ts';
import { nodeConfig } from '../../src/node/node-config.ts';
import { NodeParts } from '../../src/node/node-parts.ts';

const PUBLIC_ROUTES = ['get /livez', 'get /readyz', 'get /readyz/node', 'get /openapi.json', 'get /dashboard/{file}'];

/** Valid bodies for the routes that validate the body before checking permissions. */
const BODIES = {
  'post /api/v1/topics': { name: 't' },
  'post /api/v1/topics/{name}/records': { records: [{ value: 'x' }] },
  'post /api/v1/topics/{name}/later': { delay: 1, records: [{ value: 'x' }] },
  'post /api/v1/topics/{name}/recover': { acceptLoss: true },
  'post /api/v1/groups/{name}/reset': { topic: 't', to: 'latest' },
  'post /api/v1/queues/{name}/receive': { topic: 't' },
  'post /api/v1/queues/{name}/settle': { receipts: ['t.0.0.c'] },
  'post /api/v1/queues/{name}/reset': { topic: 't', to: 'latest' },
  'post /api/v1/dead-letters/{name}/retry': { ids: ['0:0'] },
  'post /api/v1/dead-letters/{name}/drop': { ids: ['0:0'] },
  'post /api/v1/backlogs/purge': { kind: 'share', name: 'q' },
  'post /api/v1/retained/delete': { filter: 't' },
  'post /api/v1/rules': { effect: 'allow', user: 'x', operations: ['read'], resource: 'topic', name: 't' },
};
BODIES['delete /api/v1/rules'] = BODIES['post /api/v1/rules'];

const QUERIES = {
  'get /api/v1/retained/message': '?name=t',
  'get /api/v1/backlogs/queue': '?kind=share&name=q',
  'get /api/v1/backlogs/messages': '?kind=share&name=q',
};
/** These routes answer 404, so as not to reveal that a queue exists. */
const HIDES_EXISTENCE = /\/backlogs\//;

/** Starts an Admin API backed by stubs, so that a route fails if it acts before checking permissions. */
async function serverFor(login) {
  const asked = [];
  const access = {
    login: async () => login,
    unnamed: () => login,
    hasUser: () => false,
    auditSynced() {},
    onChange() {},
    check: (_, operation, resource) => {
      asked.push([operation, resource.name ?? resource.type]);
      return false;
    },
    wouldAllow: (...question) => access.check(...question),
    store: { isLoaded: true, isOutdated: false },
  };
  const groups = () => ({
    list: async () => [{ group: 'g', state: 'Empty', members: 0 }],
    committed: async function* () {},
  });
  const status = () => ({ version: '1' });
  // the permission check for a schema needs its subjects
  const catalog = {
    names: () => ['s'],
    has: () => true,
    schema: () => ({ id: 1 }),
    subjectsWith: () => new Set(['s']),
  };
  const schemas = () => ({ registry: async () => ({ catalog: async () => catalog }) });
  const later = () => ({ list: async () => ({ messages: [{ id: '0-0', topic: 't' }] }) });
  const shown = async (_, { isShown }) => (isShown('t') ? [{ name: 't' }] : []);
  const resourceOf = (_, name) => ({ type: 'mqtt-topic', name });
  const retained = () => ({ resourceOf, list: shown, levels: shown, children: shown });
  const rows = [{ kind: 'share', name: 'q', resource: { type: 'group', name: 'q' }, topics: ['t'] }];
  const reports = { serve: () => {}, all: async () => ({ answers: [{ answer: { rows, isComplete: true } }] }) };
  const logger = { error: () => {} };
  const parts = new NodeParts(await nodeConfig({}), { logger });
  onTestFinished(() => parts.shutdown.closeAll());
  const { services, metrics, routes } = parts;
  const stub = (type, members) => services.add(Object.setPrototypeOf(members, type.prototype));
  stub(Schemas, schemas());
  stub(DelayedMessages, later());
  stub(Queues, { list: async () => [{ name: 'q', members: 0 }] });
  const brokers = [{ groups: groups(), retained: retained() }];
  const readiness = { nodeProblems: () => [], failures: () => [], warningSources: [] };
  const features = await nodeFeatures();
  const server = new AdminServer(
    { access, clock: systemClock, logger, status, readiness, reports, brokers, services, metrics, routes },
    (app, context) => {
      for (const feature of features) feature(app, context, parts);
    },
  );
  services.get(TableService).tables = { list: () => [{ id: 'id', topic: 't', state: 'active', location: '/t' }] };
  await server.listen('127.0.0.1', 0);
  onTestFinished(() => server.close());
  server.serve({
    topics: () => [{ name: 't', internal: false, settings: { deadLetterTopic: 'd' } }],
    topic: () => undefined,
  });
  const url = `http://127.0.0.1:${server.listener.port}`;
  const ask = (method, path, body, headers = {}) =>
    fetch(`${url}${path.replace('{name}', 'n').replace('{namespace}', 'topics').replace('{file}', 'style.css')}`, {
      method: method.toUpperCase(),
      ...(method === 'get' || method === 'delete' ? {} : { body: '{}' }),
      ...(body && { body: JSON.stringify(body) }),
      headers: {
        ...(method !== 'get' && (body || method !== 'delete') && { 'content-type': 'application/json' }),
        ...headers,
      },
    });
  return { ask, asked };
}

/** Lists the routes in the OpenAPI document, and checks that it covers all registered routes. */
async function routes(ask) {
  const { paths } = await (await ask('get', '/openapi.json')).json();
  const listed = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods)
      .filter((method) => method !== 'parameters')
      .map((method) => `${method} ${path}`),
  );
  const folder = new URL('../../src/', import.meta.url);
  const files = (await readdir(folder, { recursive: true })).filter((file) => file.endsWith('.ts'));
  const sources = await Promise.all(files.map((file) => readFile(new URL(file, folder), 'utf8')));
  const registered = sources.join('').match(/app\.(get|post|put|patch|delete)\b/g);
  expect(listed.length + 1).toBe(registered.length); // the document does not list itself
  return [...listed, 'get /openapi.json'];
}

test('every route checks permissions before it acts', async () => {
  const { ask, asked } = await serverFor({ name: 'nobody', tenant: 'default' });
  for (const route of await routes(ask)) {
    if (PUBLIC_ROUTES.includes(route)) continue;
    asked.length = 0;
    const [method, path] = route.split(' ');
    const answer = await ask(method, path + (QUERIES[route] ?? ''), BODIES[route]);
    expect([route, asked.length > 0]).toEqual([route, true]);
    // listings omit what the user may not see
    if (answer.status === 200)
      expect(await answer.text()).toMatch(/^(\{("total":0,)?"\w+":\[\](,"next-page-token":null)?\}|\[\])$/);
    else expect([route, answer.status]).toEqual([route, HIDES_EXISTENCE.test(route) ? 404 : 403]);
  }
});

test('an unauthenticated client can reach only the public routes', async () => {
  const { ask } = await serverFor(undefined);
  for (const route of await routes(ask)) {
    const [method, path] = route.split(' ');
    if (route !== 'get /readyz')
      expect([route, (await ask(method, path)).status]).toEqual([route, PUBLIC_ROUTES.includes(route) ? 200 : 401]);
  }
});

test("a cross-origin page cannot make changes with the browser's credentials", async () => {
  const { ask } = await serverFor({ name: 'admin', tenant: 'default' });
  const answer = await ask('post', '/api/v1/topics', { name: 't' }, { origin: 'http://example.org' });
  expect(await answer.json()).toMatchObject({ code: 'ORIGIN_NOT_ALLOWED' });
});
