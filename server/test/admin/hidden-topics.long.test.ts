import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { withNodes } from '../support/engine-nodes.ts';
import { urlOf } from '../support/node-fixture.ts';

const PASSWORD = 'a long password';
const SETS = ['access.anonymous=refused', `access.adminPassword=${PASSWORD}`, 'engines.cold.use=local-file'];
const RULES = 'topics=[{ match: salaries, engine: local }, { match: orders, engine: local }]';
const PATHS = [
  ...['/metrics', '/status.json', '/readyz', '/readyz?verbose'],
  ...['archive', 'engines', 'usage', 'cluster', 'cluster/summary', 'cluster/rules'].map((path) => `/api/v1/${path}`),
];

test('the routes that describe the cluster hide a topic from a user who may not describe it', () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const node = await start(1, ...SETS, RULES);
    const send = async (user, method, path, body) => {
      const authorization = `Basic ${btoa(`${user}:${PASSWORD}`)}`;
      const headers = { authorization, ...(body && { 'content-type': 'application/json' }) };
      const response = await fetch(urlOf(node) + path, { method, headers, body: JSON.stringify(body) });
      expect(response.ok, path).toBe(true);
      return await response.text();
    };
    for (const name of ['salaries', 'orders']) {
      await node.storage.createTopic(name, { overrides: { archive: { to: 'cold' } } });
      await send('admin', 'POST', `/api/v1/topics/${name}/records`, { records: [{ value: 'x' }] });
    }
    await send('admin', 'PUT', '/api/v1/users/analyst', { role: 'read', password: PASSWORD });
    const rule = { effect: 'deny', user: 'analyst', operations: ['all'], resource: 'topic', name: 'salaries' };
    await send('admin', 'POST', '/api/v1/rules', rule);
    const status = node.storage.status();
    const detail = 'salaries and orders are affected';
    const warnings = [{ code: 'IO_ERROR', where: 'salaries/0', detail }];
    const engines = status.engines.map((engine) => ({ ...engine, health: { status: 'ok', detail } }));
    node.storage.status = () => ({ ...status, warnings, engines });

    for (const path of PATHS) {
      expect(await send('admin', 'GET', path), path).toContain('salaries');
      const shown = await send('analyst', 'GET', path);
      expect(shown, path).toContain('orders');
      expect(shown, path).not.toContain('salaries');
    }
  }));
