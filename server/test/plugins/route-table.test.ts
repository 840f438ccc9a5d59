import { expect, test } from 'vitest';
import { RouteTable } from '../../src/plugins/route-table.ts';

const add = (path) => new RouteTable().add({ routes: [{ method: 'GET', path }] }, 'the broker board');

test.each(['boards', '/boards', 'api/boards', '/api/boards/', '/api//boards', '/api/boards?all'])(
  'a route that no request can reach is refused: %s',
  (path) => expect(() => add(path)).toThrow(`no request can reach the route GET ${path} of the broker board`),
);

test('a route under /api is accepted', () => {
  expect(() => add('/api/boards/{id}')).not.toThrow();
});
