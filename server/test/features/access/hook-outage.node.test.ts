import { once } from 'node:events';
import { createServer } from 'node:http';
import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { HttpHook } from '../../../src/features/access/http-hook.ts';
import { urlOf, withNode } from '../../support/node-fixture.ts';

async function hookServer(handle) {
  const server = createServer(handle).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { server, url: `http://127.0.0.1:${server.address().port}` };
}

test('while the hook is down only admins log in, and /readyz warns until it is back', async () => {
  let status = 200;
  const { url } = await hookServer((_, response) => response.writeHead(status).end('{"result":"ignore"}'));
  const sets = [`access={ anonymous: refused, adminPassword: secret, hook: { url: "${url}", cacheMs: 0 } }`];
  await withNode({ sets }, async (node) => {
    const fetchAs = (login, path, init) =>
      fetch(`${urlOf(node)}${path}`, {
        ...init,
        headers: { authorization: `Basic ${btoa(login)}`, 'content-type': 'application/json' },
      });
    const statuses = (...logins) =>
      Promise.all(logins.map(async (login) => (await fetchAs(login, '/status.json')).status));
    const readyz = async () => (await fetchAs('admin:secret', '/readyz')).text();
    await fetchAs('admin:secret', '/api/v1/users/bob', { method: 'PUT', body: '{"role":"read","password":"b"}' });
    expect(await statuses('bob:b')).toEqual([200]);
    status = 503;
    expect(await statuses('admin:secret', 'admin:wrong', 'bob:b')).toEqual([200, 401, 503]);
    expect(await readyz()).toMatch(/^ok\nwarning: LOGIN_HOOK_DOWN access\.hook: .*status 503/);
    status = 200;
    await expect.poll(readyz).toBe('ok\n');
    expect(await statuses('bob:b')).toEqual([200]);
  });
});

test('an admin login waits for a hanging hook only once, and the hook decides admin logins again once it responds', async () => {
  const { server, url } = await hookServer();
  const clock = new VirtualClock();
  const hook = new HttpHook(
    { url, timeoutMs: 2000, cacheMs: 0 },
    { clock, logger: silentLogger, bypass: () => ({ allows: () => true, noteAnswer() {} }) },
  );
  const login = (password = 'secret') =>
    hook.authenticate({ protocol: 'admin', host: '127.0.0.1', user: 'admin', password });
  const timedOut = async (answer) => {
    await once(server, 'request');
    await clock.advance(2000);
    return answer;
  };
  expect(await timedOut(login())).toBeUndefined();
  expect(await timedOut(login('').catch(({ code }) => code))).toBe('LOGIN_HOOK_DOWN');

  const probe = once(server, 'request');
  expect([await login(), await login()]).toEqual([undefined, undefined]);
  (await probe)[1].writeHead(403).end();
  server.on('request', (_, response) => response.writeHead(403).end());
  await expect.poll(() => hook.warnings()).toEqual([]);
  expect(await login()).toBe('refused');
});
