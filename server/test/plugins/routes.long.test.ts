import { expect, test } from 'vitest';
import { RouteTable } from '../../src/plugins/route-table.ts';
import { run } from '../support/engine-nodes.ts';
import { urlOf } from '../support/node-fixture.ts';
import { brokerOf, Site } from './site.ts';

const BUILT_IN = { 'robust-route': 'built-in' };

async function withRoutes(...lines: string[]) {
  const site = new Site();
  const routes = lines.map((line) => {
    const [method, path] = line.split(' ');
    return { method, path, summary: 'own', handle: async ({ params }) => ({ status: 200, body: { own: params } }) };
  });
  site.install(
    'robust-broker-board',
    brokerOf('board', async (ctx) => {
      ctx.metrics.gauge('robust_disk_used_ratio', 'Of the board', () => 0.25);
      return { routes };
    }),
  );
  const node = await site.start('brokers.amqp.port=0', 'brokers.board.enabled=true');
  const send = (method: string, path: string, headers = {}) => fetch(urlOf(node) + path, { method, headers });
  const own = async (method: string, path: string, headers = {}) =>
    (await (await send(method, path, headers)).json()).own;
  return { site, node, send, own };
}

test('a plug-in keeps its routes and metrics where later built-ins overlap, and a header reaches the built-in', async () => {
  const { site, node, send, own } = await withRoutes(
    'DELETE /api/users/{id}',
    'GET /api/{kind}',
    'GET /api/v1/{kind}',
    'GET /api/v1/tables',
    'PUT /api/boards/{id}',
  );
  expect(await own('DELETE', '/api/users/a%20b')).toEqual({ id: 'a b' });
  expect(await own('GET', '/api/channels/?x=1')).toEqual({ kind: 'channels' });
  expect(await own('GET', '/api/v1/tables')).toEqual({ kind: 'tables' });
  expect(await (await send('GET', '/api/channels', BUILT_IN)).json()).toEqual([]);
  expect(await (await send('GET', '/api/v1/tables', BUILT_IN)).json()).toHaveProperty('tables');
  expect(JSON.parse(await run(node, 'table ls --json'))).not.toHaveProperty('own');
  expect((await send('DELETE', '/api/users/%zz')).status).toBe(400);

  const warnings = site.log.filter((line) => line.includes('brokers.board'));
  expect(warnings).toEqual([expect.stringMatching(/DELETE \/api\/users\/\{id}, GET \/api\/\{kind}.*robust-route/)]);
  expect(warnings[0]).not.toContain('boards');

  const { paths } = await (await send('GET', '/openapi.json')).json();
  expect(paths['/api/v1/tables'].get.summary).toBe('own');
  expect(Object.keys(paths['/api/users/{user}'])).not.toContain('delete');
  expect(await (await send('GET', '/metrics')).text()).toMatch(/^robust_disk_used_ratio 0.25$/m);
});

test("validateOnly reaches a plug-in's route, and is refused by the built-in one", async () => {
  const { send, own } = await withRoutes('DELETE /api/users/{id}');
  expect(await own('DELETE', '/api/users/7?validateOnly=true')).toEqual({ id: '7' });
  expect((await send('DELETE', '/api/users/7?validateOnly=true', BUILT_IN)).status).toBe(400);
});

test('reserved routes stay with the built-ins', async () => {
  const { send, own } = await withRoutes('GET /api/{kind}', 'GET /api/v1/{kind}', 'GET /api/v1/topics');
  expect([await own('GET', '/api/v1/topics'), await own('GET', '/api/overview')]).toEqual([undefined, undefined]);
  const { paths } = await (await send('GET', '/openapi.json')).json();
  expect(paths['/api/v1/topics'].get.summary).not.toBe('own');
});

test('until a plug-in is open, only reserved routes are given to a built-in', () => {
  const table = new RouteTable(['board']);
  const request = { method: 'DELETE', path: '/api/v1/tables/orders' };
  expect(table.plugInRoute(request)).toBe('unknown');
  expect(table.plugInRoute({ method: 'GET', path: '/api/v1/cluster' })).toBeUndefined();
  expect(table.plugInRoute({ method: 'GET', path: '/readyz' })).toBeUndefined();
  table.add('board', false, { listeners: () => [], drain: async () => {}, close: async () => {} });
  expect(table.plugInRoute(request)).toBeUndefined();
});
