import { createPrivateKey } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { exportJWK, exportSPKI, generateKeyPair, SignJWT } from 'jose';
import { describe, expect, onTestFinished, test } from 'vitest';
import { HttpHook } from '../../../src/features/access/http-hook.ts';
import { openTokens } from '../../../src/features/access/tokens.ts';

const { publicKey, privateKey } = await generateKeyPair('ES256');
const sign = (claims, key = privateKey, expires = '1h') =>
  new SignJWT(claims).setProtectedHeader({ alg: 'ES256' }).setExpirationTime(expires).sign(key);

describe('tokens', () => {
  test.each([
    ['a JWKS', async () => JSON.stringify({ keys: [await exportJWK(publicKey)] })],
    [
      'a JWKS of two keys without ids',
      async () => {
        const old = await generateKeyPair('ES256');
        return JSON.stringify({ keys: [await exportJWK(old.publicKey), await exportJWK(publicKey)] });
      },
    ],
    ['a public key', () => exportSPKI(publicKey)],
  ])('are checked with %s', async (_, text) => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-keys-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const keys = join(folder, 'keys');
    await writeFile(keys, await text());
    const settings = { keys, issuer: 'issuer', userClaim: 'sub', roleClaim: 'role' };
    const tokens = await openTokens(settings, silentLogger);
    const claims = { sub: 'alice', role: 'read', iss: 'issuer' };
    const login = { protocol: 'mqtt', host: '127.0.0.1' };
    expect(await tokens.authenticate({ ...login, token: await sign(claims) })).toMatchObject({
      name: 'alice',
      role: 'read',
    });
    expect(await tokens.authenticate({ ...login, user: 'x', password: Buffer.from(await sign(claims)) })).toMatchObject(
      {
        name: 'alice',
      },
    );
    expect(await tokens.authenticate({ ...login, user: 'x', password: 'no token' })).toBeUndefined();
    const listed = await sign({ ...claims, role: ['offline_access', 'write', 'read'] });
    expect(await tokens.authenticate({ ...login, token: listed })).toMatchObject({ role: 'write' });
    const other = await generateKeyPair('ES256');
    for (const wrong of [
      await sign({ ...claims, iss: 'another' }),
      await sign(claims, privateKey, '-1h'),
      await sign(claims, other.privateKey),
      await sign({ ...claims, role: 'root' }),
      await sign({ ...claims, role: ['root'] }),
      await sign({ ...claims, role: [] }),
      await sign({ ...claims, sub: undefined }),
      'nonsense',
    ])
      expect(await tokens.authenticate({ ...login, token: wrong })).toBe('refused');
  });
});

test('tokens are checked with the key in a certificate', async () => {
  const pem = (name) => join(import.meta.dirname, `../../../../test/support/certificates/${name}.pem`);
  const tokens = await openTokens({ keys: pem('server'), userClaim: 'sub' }, silentLogger);
  const token = await sign({ sub: 'alice' }, createPrivateKey(await readFile(pem('server-key'))));
  expect(await tokens.authenticate({ protocol: 'kafka', host: '127.0.0.1', token })).toMatchObject({ name: 'alice' });
});

test.each([
  ['realm_access.roles', { realm_access: { roles: ['offline_access', 'read'] } }],
  ['https://example.com/roles', { 'https://example.com/roles': ['read'] }],
])('the role is found in the claim %s', async (roleClaim, claims) => {
  const pem = (name) => join(import.meta.dirname, `../../../../test/support/certificates/${name}.pem`);
  const tokens = await openTokens({ keys: pem('server'), userClaim: 'sub', roleClaim }, silentLogger);
  const token = await sign({ sub: 'alice', ...claims }, createPrivateKey(await readFile(pem('server-key'))));
  expect(await tokens.authenticate({ protocol: 'kafka', host: '127.0.0.1', token })).toMatchObject({ role: 'read' });
});

test('a hook gets the password in its URL, and the log says why it cannot be reached', async () => {
  const server = createServer(({ headers }, response) =>
    response
      .writeHead(headers.authorization === `Basic ${btoa('broker:p@ss')}` ? 204 : 401, { connection: 'close' })
      .end(),
  );
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://broker:p%40ss@127.0.0.1:${server.address().port}`;
  const reasons = [];
  const logger = { ...silentLogger, warn: ({ why }) => reasons.push(why) };
  const hook = new HttpHook({ url, timeoutMs: 60_000, cacheMs: 0 }, { clock: new VirtualClock(), logger });
  const login = { protocol: 'mqtt', host: '127.0.0.1', user: 'alice', password: 'x' };
  expect(await hook.authenticate(login)).toEqual({ name: 'alice' });
  await new Promise((resolve) => server.close(resolve));
  await expect(hook.authenticate(login)).rejects.toMatchObject({ code: 'LOGIN_HOOK_DOWN' });
  expect(reasons).toEqual([expect.stringMatching(/^fetch failed: connect ECONNREFUSED [\d.:]+$/)]);
});

test('a hook is called once per login, and logins are refused while it is unavailable', async () => {
  const asked = [];
  const timers = [];
  const clock = { monotonic: () => 0, timer: (_, run) => ({ cancel: () => {}, at: timers.push(run) }) };
  const server = createServer(async (request, response) => {
    if (request.method === 'GET') return response.end();
    let text = '';
    for await (const chunk of request) text += chunk;
    const { user, password } = JSON.parse(text);
    asked.push(user);
    if (user === 'slow') return timers.at(-1)();
    if (user === 'moved') return response.writeHead(302, { location: '/welcome' }).end();
    if (user === 'broken') return response.writeHead(500).end();
    response.end(
      JSON.stringify({ result: user === 'local' ? 'ignore' : password === 'right' ? 'allow' : 'deny', role: 'read' }),
    );
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${server.address().port}`;
  const hook = new HttpHook({ url, timeoutMs: 200, cacheMs: 60_000 }, { clock, logger: silentLogger });
  const logIn = (user, password) => hook.authenticate({ protocol: 'kafka', host: '127.0.0.1', user, password });
  expect(await logIn('alice', 'right')).toEqual({ name: 'alice', role: 'read' });
  expect(await logIn('alice', Buffer.from('right'))).toEqual({ name: 'alice', role: 'read' });
  expect(await logIn('alice', 'wrong')).toBe('refused');
  expect(await logIn('local', 'x')).toBeUndefined();
  await expect(logIn('broken', 'x')).rejects.toMatchObject({ code: 'LOGIN_HOOK_DOWN' });
  await expect(logIn('slow', 'x')).rejects.toMatchObject({ code: 'LOGIN_HOOK_DOWN' });
  expect(asked).toEqual(['alice', 'alice', 'local', 'broken', 'slow']);
  await expect(logIn('moved', 'wrong')).rejects.toMatchObject({ code: 'LOGIN_HOOK_DOWN' });
});

test('known keys work while the JWKS server is down, fetches are rate-limited, and a removed key stops working', async () => {
  const next = await generateKeyPair('ES256');
  const served = { status: 200, key: publicKey, kid: 'old', count: 0 };
  const server = createServer(async (_, response) => {
    served.count++;
    const keys = [{ ...(await exportJWK(served.key)), kid: served.kid }];
    response.writeHead(served.status, { connection: 'close' }).end(JSON.stringify({ keys }));
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => new Promise((resolve) => server.close(resolve)));
  const clock = new VirtualClock();
  const keys = `http://127.0.0.1:${server.address().port}/jwks.json`;
  const tokens = await openTokens({ keys, userClaim: 'sub' }, silentLogger, clock);
  const isAccepted = async (kid, key) => {
    const jwt = new SignJWT({ sub: 'alice' }).setProtectedHeader({ alg: 'ES256', kid }).setExpirationTime('1h');
    return (
      (await tokens.authenticate({ protocol: 'kafka', host: '127.0.0.1', token: await jwt.sign(key) })) !== 'refused'
    );
  };
  const checkBothKeys = async () => [
    await isAccepted('old', privateKey),
    await isAccepted('new', next.privateKey),
    served.count,
  ];

  expect(await checkBothKeys()).toEqual([true, false, 1]);
  served.status = 503;
  await clock.advance(660_000);
  expect(await checkBothKeys()).toEqual([true, false, 2]);
  expect(await checkBothKeys()).toEqual([true, false, 2]);
  Object.assign(served, { status: 200, key: next.publicKey, kid: 'new' });
  await clock.advance(5000);
  expect(await isAccepted('new', next.privateKey)).toBe(true);
  expect(await checkBothKeys()).toEqual([false, true, 3]);
});
