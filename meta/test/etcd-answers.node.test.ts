import { execFile } from 'node:child_process';
import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { systemClock } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { EtcdConnection } from '../src/etcd/connection.ts';
import { etcdError, GRPC, isDefinitiveError } from '../src/etcd/errors.ts';
import { addressOf } from '../src/etcd/members.ts';

test.each([
  [GRPC.resourceExhausted, 'mvcc: database space exceeded', /defragment/],
  [GRPC.resourceExhausted, 'too many requests', /load/],
  [GRPC.unauthenticated, 'invalid auth token', /meta.user/],
])('a write that etcd rejects with status %i (%s) has an unknown outcome', (code, text, hint) => {
  expect(etcdError({ code, details: `etcdserver: ${text}` }, 'etcd')).toMatchObject({
    code: 'META_UNAVAILABLE',
    outcome: 'unknown',
    hint: expect.stringMatching(hint),
  });
});

test.each([
  ['https://etcd.test:443', 'etcd.test:443'],
  ['http://etcd.test:80/', 'etcd.test:80'],
  ['https://etcd.test', 'etcd.test:2379'],
  ['http://[::1]', '[::1]:2379'],
  ['http://[::1]:4001', '[::1]:4001'],
])('the endpoint %s maps to %s', (endpoint, address) => {
  expect(addressOf(endpoint)).toBe(address);
});

test("a learner's rejection is not definitive, so the next member is tried", () => {
  const refusal = { code: GRPC.failedPrecondition, details: 'etcdserver: rpc not supported for learner' };
  expect(isDefinitiveError(refusal)).toBe(false);
  expect(etcdError(refusal, 'etcd').hint).toContain('voting members');
  expect(isDefinitiveError({ ...refusal, details: 'etcdserver: authentication is not enabled' })).toBe(true);
});

/** Starts a server that counts connections and closes them immediately. */
async function countingServer() {
  const server = createServer((socket) => {
    found.visits++;
    socket.destroy();
  }).listen(0, '127.0.0.1');
  const found = { visits: 0, port: 0 };
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return Object.assign(found, { port: server.address().port });
}

function sendRequest(endpoint) {
  const etcd = new EtcdConnection({ endpoints: [endpoint] }, { clock: systemClock, key: 'k' });
  onTestFinished(() => etcd.close());
  return etcd.call('KV/Range', { key: Buffer.from('k') }).catch(() => {});
}

test("etcd connections ignore the environment's HTTP proxy", async () => {
  const [etcd, proxy] = [await countingServer(), await countingServer()];
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('grpc_proxy', `http://127.0.0.1:${proxy.port}`);
  for (const name of ['no_grpc_proxy', 'no_proxy']) vi.stubEnv(name, '');
  await sendRequest(`http://127.0.0.1:${etcd.port}`);
  await vi.waitUntil(() => etcd.visits + proxy.visits > 0, { timeout: 20_000 });
  expect(proxy.visits).toBe(0);
});

test('the host name of an unresponsive member is soon resolved again', async () => {
  const { port } = await countingServer();
  const lookup = vi.spyOn(dns, 'lookup').mockResolvedValue([{ address: '127.0.0.1', family: 4 }]);
  vi.spyOn(dns, 'resolveTxt').mockResolvedValue([]);
  onTestFinished(() => void vi.restoreAllMocks());
  await sendRequest(`http://etcd.test:${port}`);
  await expect.poll(() => lookup.mock.calls.length, { timeout: 20_000 }).toBeGreaterThan(1);
});

test("a certificate that does not match the endpoint's IP address is rejected", async () => {
  const pem = (name) => fileURLToPath(new URL(`../../test/support/certificates/${name}.pem`, import.meta.url));
  const own = { cert: readFileSync(pem('no-ip')), key: readFileSync(pem('no-ip-key')) };
  const server = createTlsServer(own).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const access = { endpoints: [`https://127.0.0.1:${server.address().port}`], tls: { authorities: pem('no-ip') } };
  const etcd = new EtcdConnection(access, { clock: systemClock, key: 'k' });
  onTestFinished(() => etcd.close());
  const refusal = () => etcd.call('KV/Range', { key: Buffer.from('k') }).catch(({ message }) => message);
  await expect.poll(refusal, { timeout: 20_000 }).toContain("127.0.0.1 is not in the cert's list");
});

test('a watch can be ended by the continuation of a call that etcd has reset', async () => {
  // the limit on memory ends a program that spins
  const program = ['ulimit -d 2000000; exec "$@"', 'sh', process.execPath, 'cancel-after-reset.ts'];
  const { stdout } = await promisify(execFile)('sh', ['-c', ...program], { cwd: import.meta.dirname });
  expect(stdout).toBe('Cancelled on client\n');
});
