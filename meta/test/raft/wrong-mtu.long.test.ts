import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { put } from '../port-suite.ts';
import { realNodes, votersOf } from './real-nodes.ts';

const MTU = 8900;
const { node, open, createCluster } = realNodes();

it('a leader that receives no large packets is replaced before any large entry is proposed', async () => {
  const { metas, network } = await membersBehindProxies();
  const leader = await leaderOf(metas[0]);
  network.isFaulty = (_from, to) => to === leader;
  const other = metas[leader % 3];
  await expect.poll(async () => [0, leader].includes(await leaderOf(other))).toBe(false);
  expect(await other.commit(put('large', 'key', 'x'.repeat(2 * MTU)))).toMatchObject({ ok: true });
});

it('a broker leaves a member that hears the leader but sends it no large packets', async () => {
  const { metas, network, begin } = await membersBehindProxies();
  const broker = await open(await node({ begin, roles: ['broker'] }));
  const { id } = await broker.member.status();
  const leader = (id % 3) + 1;
  await expect.poll(() => broker.member.transfer(leader).then(() => leaderOf(metas[id - 1]))).toBe(leader);
  network.isFaulty = (from) => from === id;
  await expect.poll(async () => (await broker.member.status()).id).not.toBe(id);
  expect(await broker.commit(put('small', 'key', 'x'))).toMatchObject({ ok: true });
});

async function leaderOf(meta) {
  return (await meta.member.status()).leader;
}

async function membersBehindProxies() {
  const network = { isFaulty: (_from, _to) => false };
  const { one, begin } = await createCluster(await startProxy(1, network));
  const metas = [one];
  for (const nodeId of [2, 3])
    metas.push(await open(await node({ begin, nodeId, ...(await startProxy(nodeId, network)) })));
  for (const meta of metas) {
    meta.member.letIn();
    await expect.poll(() => votersOf(meta)).toEqual([1, 2, 3]);
    await expect.poll(async () => (await meta.member.status()).votersUp).toBe(3);
  }
  return { metas, network, begin };
}

/** As with TCP, nothing that follows a lost packet is delivered. */
async function startProxy(to, network) {
  const port = await freePort();
  const server = createServer((caller) => {
    const member = connect(port, '127.0.0.1');
    for (const socket of [caller, member])
      socket.on('error', () => {}).on('close', () => [caller, member].map((end) => end.destroy()));
    let from: number | undefined;
    let isBlocked = false;
    caller.on('data', (bytes) => {
      from ??= Number(/"node":(\d+)/.exec(`${bytes}`)?.[1]);
      isBlocked ||= bytes.length > MTU && network.isFaulty(from, to);
      if (!isBlocked) member.write(bytes);
    });
    member.pipe(caller);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { port, advertised: `127.0.0.1:${server.address().port}` };
}
