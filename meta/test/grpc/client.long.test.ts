import { once } from 'node:events';
import { cp } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { systemRandom } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { recoverRaftMember } from '../../src/index.ts';
import { portSuite, put } from '../port-suite.ts';
import { realNodes, tlsOf } from '../raft/real-nodes.ts';

const { node, open, token, createCluster } = realNodes();
const roles = ['broker'];
const POLL_OPTIONS = { timeout: 30_000 };

portSuite('gRPC', async () => {
  const meta = await open(await node({ begin: (await createCluster()).begin, roles }));
  const compact = async () => {
    await meta.commitEach(Array.from({ length: 4001 }, (_, i) => put(`id-${i}`, 'x', `${i}`)));
    const { revision } = await meta.commit(put('last', 'x', ''));
    // wait until the changes have reached this node
    const watch = meta.watch({ prefix: 'x', from: revision - 1, signal: new AbortController().signal });
    await watch.next().catch((error) => expect(error.code).toBe('META_COMPACTED'));
  };
  return { meta, compact };
});

/** A proxy in front of a member. It can drop gRPC responses, or close gRPC connections like a release without gRPC. */
async function startProxy() {
  const proxy = { port: await freePort(), advertised: '', isMute: false };
  const server = createServer((downstream) => {
    const upstream = connect(proxy.port, '127.0.0.1');
    for (const socket of [downstream, upstream])
      socket.on('error', () => {}).on('close', () => [downstream, upstream].map((end) => end.destroy()));
    let isGrpc: boolean | undefined;
    downstream.on('data', (bytes) => {
      isGrpc ??= bytes.includes('PRI');
      upstream.write(bytes);
    });
    upstream.on('data', (bytes) => (isGrpc && proxy.isMute) || downstream.write(bytes));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  proxy.advertised = `127.0.0.1:${server.address().port}`;
  return proxy;
}

it('commits whose responses are lost are retried on another member, applied once and watched once', async () => {
  const proxies = [await startProxy(), await startProxy(), await startProxy()];
  const { one, begin } = await createCluster(proxies[0]);
  for (const proxy of proxies.slice(1)) (await open(await node({ begin, ...proxy }))).member.letIn();
  const meta = await open(await node({ begin, roles }));
  const voters = async () => (await meta.member.status()).members.map(({ isVoter }) => isVoter);
  await expect.poll(voters, POLL_OPTIONS).toEqual([true, true, true]);
  const { revision } = await meta.list({ prefix: 'k/' });
  const keys = [];
  for (let round = 0; round < 3; round++) {
    const proxy = proxies[(await meta.member.status()).id - 1];
    proxy.isMute = true;
    const some = Array.from({ length: 20 }, (_, i) => `k/${round}/${i}`);
    // if a commit were applied twice, its guard would fail
    const results = await Promise.all(some.map((key) => meta.commit(put(key, key, 'v', 0))));
    for (const [i, key] of some.entries())
      expect(results[i]).toEqual({ ok: true, revision: (await one.get(key)).revision });
    keys.push(...some);
    proxy.isMute = false;
  }
  const seen = [];
  for await (const [{ key }] of meta.watch({ prefix: 'k/', from: revision, signal: new AbortController().signal }))
    if (seen.push(key) === keys.length) break;
  expect(seen.sort()).toEqual(keys.sort());

  await meta.member.transfer(3);
  await expect.poll(async () => (await meta.member.status()).leader, POLL_OPTIONS).toBe(3);
  await meta.member.remove(2);
  expect((await meta.member.status()).members.map(({ id }) => id)).toEqual([1, 3]);
});

it('a node without the role meta needs the token and a certificate from the same authority', async () => {
  const tls = tlsOf('server', 'authority');
  const { begin } = await createCluster({ tls });
  for (const wrong of [undefined, tlsOf('stranger', 'authority'), tlsOf('stranger', 'stranger-authority')])
    await expect(open(await node({ begin, roles, tls: wrong }))).rejects.toMatchObject({
      code: 'JOIN_REFUSED',
      hint: expect.stringContaining('cluster.tls'),
    });
  const other = { ...begin, tokenFile: await token('a secret of another one') };
  await expect(open(await node({ begin: other, roles, tls }))).rejects.toThrow(/another token/);
  const meta = await open(await node({ begin, roles, tls }));
  expect(await meta.commit(put('a', 'k', 'v'))).toMatchObject({ ok: true });
});

it('a node without the role meta keeps its id and roles, cannot run twice, and stops when it is removed', async () => {
  const { first, one, begin } = await createCluster();
  const options = await node({ begin, roles });
  const earlier = await open(options);
  const copy = await node({ roles });
  await cp(options.dir, copy.dir, { recursive: true });
  const later = await open(copy);
  expect(later.member.nodeId).toBe(2);
  await later.commit(put('a', 'k', 'v'));
  await expect(earlier.commit(put('b', 'k', 'w'))).rejects.toMatchObject({ code: 'NODE_TWICE' });

  await expect(open(await node({ begin, nodeId: 2 }))).rejects.toThrow(/has a node 2 already/);
  await expect(open({ ...copy, roles: ['meta'] })).rejects.toMatchObject({ code: 'ROLES_INVALID' });
  await expect(open({ ...first, roles })).rejects.toMatchObject({ code: 'ROLES_INVALID' });

  await one.member.remove(2);
  await expect.poll(() => later.health().detail, POLL_OPTIONS).toMatch(/was removed/);
  await expect(open(copy)).rejects.toMatchObject({ code: 'MEMBER_REMOVED' });
});

it('a node without the role meta reports unreachable members, and stays in a recovered cluster once it has the new token', async () => {
  const { first, one, begin } = await createCluster();
  const options = await node({ begin, roles });
  const before = await open(options);
  await one.close();
  await expect.poll(() => before.health().detail, POLL_OPTIONS).toMatch(/ECONNREFUSED.*More than half/);
  expect(await before.member.status()).toMatchObject({ leader: 0 });
  await before.close();

  const { tokenFile } = await recoverRaftMember(first, { random: systemRandom });
  (await open(first)).member.letIn();
  await (await open({ ...options, begin: { ...begin, tokenFile } })).close();
  const after = await open({ ...options, begin: undefined });
  expect(await after.commit(put('a', 'k', 'v'))).toMatchObject({ ok: true });
});
