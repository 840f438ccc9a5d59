import { expect, test } from 'vitest';
import { urlOf, withNode } from './node-fixture.ts';

const PASSWORD = 'a long password';
const SETS = ['access.anonymous=refused', `access.adminPassword=${PASSWORD}`, 'engines.cold.use=local-file'];

test('archive status, metrics and the status hide a topic from a user who may not describe it', () =>
  withNode({ sets: SETS }, async (node) => {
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
    const warnings = [{ code: 'IO_ERROR', where: 'salaries/0', detail: 'salaries and orders are affected' }];
    node.storage.status = () => ({ ...status, warnings });

    for (const path of ['/api/v1/archive', '/metrics', '/status.json', '/readyz', '/readyz?verbose']) {
      expect(await send('admin', 'GET', path), path).toContain('salaries');
      const shown = await send('analyst', 'GET', path);
      expect(shown, path).toContain('orders');
      expect(shown, path).not.toContain('salaries');
    }
  }));
