import { expect, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { urlOf } from '../support/node-fixture.ts';
import { brokerOf, Site } from './site.ts';

const [AMQP, BOARD] = ['brokers.amqp.port=0', 'brokers.board.enabled=true'];
const OF_BOARD = 'of the broker board (package robust-broker-board, instance board)';

function routesOf(...lines: string[]): object[] {
  return lines.map((line) => {
    const [method, path] = line.split(' ');
    return { method, path, summary: 'own', handle: async ({ params }) => ({ status: 200, body: { own: params } }) };
  });
}

function siteWith(open: (ctx) => Promise<object>): Site {
  const site = new Site();
  site.install('robust-broker-board', brokerOf('board', open));
  return site;
}

test("a plug-in's routes are served and listed beside the built-in ones, and get validateOnly", async () => {
  const routes = routesOf('DELETE /api/boards/{id}', 'GET /api/v1/topics/{name}/board', 'PUT /api/overview');
  const node = await siteWith(async () => ({ routes })).start(AMQP, BOARD);
  const send = (method: string, path: string) => fetch(urlOf(node) + path, { method });
  const own = async (method: string, path: string) => (await (await send(method, path)).json()).own;
  expect(await own('DELETE', '/api/boards/a%20b/?validateOnly=true')).toEqual({ id: 'a b' });
  expect(await own('GET', '/api/v1/topics/orders/board')).toEqual({ name: 'orders' });
  expect(await own('PUT', '/api/overview')).toEqual({});
  expect((await send('DELETE', '/api/boards/%zz')).status).toBe(400);
  expect((await send('DELETE', '/api/users/7?validateOnly=true')).status).toBe(400);
  expect((await send('GET', '/api/boards/7')).status).toBe(404);

  const { paths } = await (await send('GET', '/openapi.json')).json();
  expect(paths['/api/overview'].put.summary).toBe('own');
  expect(paths['/api/overview'].get.summary).not.toBe('own');
});

test.each([
  ['GET /api/v1/tables', [BOARD]],
  ['GET /api/v1/{kind}', [BOARD]],
  ['GET /api/v1/topics/boards', [BOARD]],
  ['DELETE /api/users/{id}', [AMQP, BOARD]],
  ['DELETE /api/users/{id}', [BOARD, AMQP]],
])('the route %s stops the start with %j', async (route, sets) => {
  const site = siteWith(async () => ({ routes: routesOf('GET /api/boards/{id}', route) }));
  await expect(site.start(...sets)).rejects.toMatchObject({
    code: 'PLUGIN_NAME_CLASH',
    message: expect.stringContaining(`${route} ${OF_BOARD}`),
  });
});

test('a route of another plug-in stops the start', async () => {
  const open = async () => ({ routes: routesOf('GET /api/boards/{id}') });
  const site = siteWith(open);
  site.install('robust-broker-wall', brokerOf('wall', open));
  await expect(site.start(BOARD, 'brokers.wall.enabled=true')).rejects.toThrow(
    /of the broker wall .* of the broker board/,
  );
});

const TWO_BOARDS = [BOARD, 'brokers.second.use=board'];

test.each([
  ['route', async () => ({ routes: routesOf('GET /api/boards/{id}') })],
  ['metric', async ({ metrics }) => metrics.gauge('robust_board_notes', 'Notes', () => 1)],
])('two instances of a plug-in with the same %s stop the start', async (kind, open) => {
  const error = await siteWith(open)
    .start(...TWO_BOARDS)
    .then(
      () => 'started',
      (error) => error,
    );
  expect(error).toMatchObject({ code: 'PLUGIN_NAME_CLASH', hint: expect.stringContaining('ctx.instance') });
  for (const part of [`the ${kind}`, 'instance board', 'instance second']) expect(error.message).toContain(part);
});

test('two instances of a plug-in work apart if their routes and labels have the name of the instance', async () => {
  const node = await siteWith(async ({ instance, metrics }) => {
    metrics.gauge('robust_board_notes', 'Notes', () => instance.length, { instance });
    return { routes: routesOf(`GET /api/${instance}/{${instance}}`) };
  }).start(...TWO_BOARDS);
  const get = async (path: string) => (await fetch(urlOf(node) + path)).text();
  for (const name of ['board', 'second']) {
    expect(JSON.parse(await get(`/api/${name}/7`)).own).toEqual({ [name]: '7' });
    expect(await get('/metrics')).toContain(`robust_board_notes{instance="${name}"} ${name.length}`);
  }
});

test.each(['robust_disk_used_ratio', 'process_cpu_seconds_total'])('the metric %s stops the start', async (name) => {
  const site = siteWith(async ({ metrics }) => {
    metrics.gauge(name, 'Of the board', () => 0.25);
    return {};
  });
  await expect(site.start(BOARD)).rejects.toMatchObject({
    code: 'PLUGIN_NAME_CLASH',
    message: expect.stringMatching(`${name} .*the broker board`),
  });
});

test('the route of a broker that is not open yet answers 503', async () => {
  const port = await freePort();
  let status: number | undefined;
  const site = siteWith(async () => {
    ({ status } = await fetch(`http://127.0.0.1:${port}/api/boards/7`));
    return { routes: routesOf('GET /api/boards/{id}') };
  });
  await site.start(BOARD, `admin.port=${port}`);
  expect(status).toBe(503);
});
