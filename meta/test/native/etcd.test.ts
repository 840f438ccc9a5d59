import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { openEtcdMeta } from '@robustmq/meta';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { startEtcd } from '../../../test/support/servers/etcd-server.ts';
import { lostResponseSuite, portSuite, put } from '../port-suite.ts';

const pem = (name) => fileURLToPath(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url));
const tls = { certificate: pem('server'), key: pem('server-key'), clientAuthority: pem('authority') };

let etcd: Awaited<ReturnType<typeof startEtcd>>;
beforeAll(async () => {
  etcd = await startEtcd({ tls });
});
afterAll(() => etcd.stop());

const cleanups = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

let tests = 0;
async function open(options = {}) {
  const meta = await openEtcdMeta({ endpoints: [etcd.endpoint], prefix: `test-${++tests}/`, ...options });
  cleanups.push(() => meta.close());
  return meta;
}

async function onEtcd() {
  const meta = await open();
  const compact = async () => {
    const { revision } = await meta.list({ prefix: '' });
    await etcd.ask('kv/compaction', { revision, physical: true });
  };
  const lose = async () => {
    await etcd.pause();
    return () => etcd.resume();
  };
  return { meta, compact, lose };
}

portSuite('etcd', onEtcd);
lostResponseSuite('etcd', onEtcd);

it('fails fast while etcd is down, and resumes commits and watches when it returns', async () => {
  const meta = await open();
  const { revision } = await meta.commit(put('a', 'k', '1'));
  const abort = new AbortController();
  const watching = (async () => {
    for await (const [event] of meta.watch({ prefix: 'k', from: revision, signal: abort.signal }))
      if (event.key === 'k/end') return event.revision;
  })();
  await meta.commit(put('b', 'k', '2'));
  await etcd.kill();
  await expect(meta.commit(put('c', 'k', '3'))).rejects.toMatchObject({ code: 'META_UNAVAILABLE' });
  expect(meta.health()).toMatchObject({ status: 'failed', detail: expect.stringContaining('etcd') });
  await etcd.start();
  while (meta.health().status !== 'ok') await new Promise((resolve) => setTimeout(resolve, 50));
  expect(await meta.commit(put('c', 'k', '3'))).toMatchObject({ ok: true });
  const last = await meta.commit(put('d', 'k/end', '4'));
  expect(await watching).toBe(last.revision);
});

it('etcd-io/etcd#18089: a watch does not skip a deletion at the compacted revision', async () => {
  const { meta, compact } = await onEtcd();
  const first = (from) => {
    const watch = meta.watch({ prefix: 'k', from, signal: new AbortController().signal });
    return watch.next().finally(() => watch.return());
  };
  const written = await meta.commit(put('a', 'k', '1'));
  const deleted = await meta.commit({ id: 'b', deletes: ['k'] });
  await compact();
  await meta.commit(put('c', 'k/next', '2'));
  await expect(first(written.revision)).rejects.toMatchObject({ code: 'META_COMPACTED' });
  expect((await first(deleted.revision)).value).toMatchObject([{ key: 'k/next' }]);
});

it('tries the next member when one does not answer', async () => {
  const gone = await startEtcd();
  cleanups.push(() => gone.stop());
  await gone.kill();
  const meta = await open({ endpoints: [gone.endpoint, etcd.endpoint] });
  expect(await meta.commit(put('a', 'k', '1'))).toMatchObject({ ok: true });
  await expect(open({ endpoints: [gone.endpoint] })).rejects.toMatchObject({
    message: expect.stringMatching(/does not answer: (connect ECONNREFUSED|no connection)/),
    hint: expect.stringContaining('meta.endpoints'),
  });
});

it('explains certificate errors', async () => {
  const endpoints = [etcd.tlsEndpoint];
  const clientTls = { authorities: pem('authority'), certificate: pem('client'), key: pem('client-key') };
  const meta = await open({ endpoints, tls: clientTls });
  expect(await meta.commit(put('a', 'k', '1'))).toMatchObject({ ok: true });
  const refused = async (options) => {
    const error = await open(options).catch((thrown) => thrown);
    return `${error.code} ${error.hint}`;
  };
  expect(await refused({ endpoints })).toMatch(/^META_UNAVAILABLE .*meta\.tls\.authorities/);
  expect(await refused({ endpoints, tls: { authorities: clientTls.authorities } })).toMatch(/meta\.tls\.certificate/);
  expect(await refused({ endpoints: [etcd.endpoint.replace('http', 'https')] })).toMatch(/write http:/);
  expect(await refused({ endpoints: [etcd.tlsEndpoint.replace('https', 'http')] })).toMatch(/https:/);
  expect(await refused({ endpoints, tls: { authorities: 'no such file' } })).toMatch(/^TLS_INVALID/);
});

it('logs in with a password, logs in again after etcd restarts, and is limited to its prefix', async () => {
  const secured = await startEtcd();
  cleanups.push(() => secured.stop());
  const key = Buffer.from('mine/').toString('base64');
  const end = Buffer.from('mine0').toString('base64');
  for (const [path, request] of [
    ['auth/user/add', { name: 'root', password: 'r' }],
    ['auth/user/grant', { user: 'root', role: 'root' }],
    ['auth/role/add', { name: 'robust' }],
    ['auth/role/grant', { name: 'robust', perm: { permType: 'READWRITE', key, range_end: end } }],
    ['auth/user/add', { name: 'robust', password: 'secret' }],
    ['auth/user/grant', { user: 'robust', role: 'robust' }],
    ['auth/enable', {}],
  ])
    await secured.ask(path, request);
  const access = { endpoints: [secured.endpoint], user: 'robust', password: 'secret', prefix: 'mine/' };
  const meta = await open(access);
  expect(await meta.commit(put('a', 'k', '1'))).toMatchObject({ ok: true });
  await secured.kill();
  await expect(meta.get('k')).rejects.toMatchObject({ code: 'META_UNAVAILABLE' });
  await secured.start();
  while (meta.health().status !== 'ok') await new Promise((resolve) => setTimeout(resolve, 50));
  expect(await meta.commit(put('a', 'k', '1'))).toMatchObject({ ok: true });
  const hint = (text) => ({ code: 'META_UNAVAILABLE', hint: expect.stringContaining(text) });
  await expect(open({ ...access, password: 'wrong' })).rejects.toMatchObject(hint('meta.password'));
  await expect(open({ ...access, user: undefined })).rejects.toMatchObject(hint('meta.user'));
  await expect(open({ ...access, prefix: 'others/' })).rejects.toMatchObject(hint('meta.prefix'));
  await expect(open({ user: 'robust', password: 'secret' })).rejects.toMatchObject(hint('Enable authentication'));
});

it('checks the certificate against an IP address, and does not send that as a server name', async () => {
  const warnings = [];
  const warned = ({ code }) => warnings.push(code);
  process.on('warning', warned);
  cleanups.push(() => process.off('warning', warned));
  const clientTls = { authorities: pem('authority'), certificate: pem('client'), key: pem('client-key') };
  const meta = await open({ endpoints: [etcd.tlsEndpoint.replace('localhost', '127.0.0.1')], tls: clientTls });
  expect(await meta.commit(put('a', 'k', '1'))).toMatchObject({ ok: true });
  expect(warnings).not.toContain('DEP0123');
});

it('uses renewed certificates when the old ones no longer get a connection', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-tls-'));
  const other = await startEtcd({ tls: { ...tls, clientAuthority: await copyPem('authority', 'ca') } });
  cleanups.push(() => rm(folder, { recursive: true }), other.stop);
  const [certificate, key] = [await copyPem('client', 'own'), await copyPem('client-key', 'own-key')];
  const clientTls = { authorities: pem('authority'), certificate, key };
  const meta = await open({ endpoints: [other.tlsEndpoint], tls: clientTls });
  await other.kill();
  await Promise.all([
    copyPem('stranger-authority', 'ca'),
    copyPem('stranger', 'own'),
    copyPem('stranger-key', 'own-key'),
  ]);
  await other.start();
  await expect.poll(() => meta.commit(put('a', 'k', '1')), { timeout: 20_000 }).toMatchObject({ ok: true });

  async function copyPem(name, to) {
    await copyFile(pem(name), join(folder, to));
    return join(folder, to);
  }
});

it('etcd-io/etcd#15993: puts no more than a thousand keys on one lease', async () => {
  const meta = await open({ prefix: 'leases/' });
  await meta.commitEach(Array.from({ length: 1100 }, (_, at) => put(`id-${at}`, `k${at}`, '')));
  const { kvs } = await etcd.ask('kv/range', { key: btoa('leases/id/'), range_end: btoa('leases/id0') });
  const counts = [...Map.groupBy(kvs, ({ lease }) => lease).values()].map(({ length }) => length);
  expect(counts).toHaveLength(2);
  expect(Math.max(...counts)).toBeLessThanOrEqual(1000);
});
