import { expect, it } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { put } from '../port-suite.ts';
import { realNodes, TOKEN } from './real-nodes.ts';

const { node, open, opening, token, three } = realNodes();

it('members and a broker that all have new addresses find each other through one seed', async () => {
  const { nodes, metas, begin } = await three();
  const broker = await node({ begin, roles: ['broker'] });
  const before = await open(broker);
  await before.commit(put('a', 'kept', 'v'));
  await Promise.all([before, ...metas].map((meta) => meta.close()));

  const ports = [await freePort(), await freePort(), await freePort()];
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  const start = async (options) => {
    const meta = await open(options);
    meta.member.letIn();
    return meta;
  };
  const moved = await Promise.all([
    start({ ...nodes[0], port: ports[0] }),
    start({ ...nodes[1], port: ports[1], begin: { ...begin, at: addresses[0] } }),
    start({ ...nodes[2], port: ports[2], begin: undefined, seeds: [addresses[0]] }),
    open({ ...broker, begin: undefined, seeds: [addresses[0]] }),
  ]);
  for (const meta of moved) expect(await meta.get('kept')).toBeDefined();
  expect((await moved[0].member.status()).members.map(({ address }) => address)).toEqual(addresses);
  for (const { member } of moved) await expect.poll(async () => (await member.status()).votersUp).toBe(3);
  await moved[2].close();
  for (const at of [0, 1, 3]) await expect.poll(async () => (await moved[at].member.status()).votersUp).toBe(2);
});

it('a joining node waits for the first node to start, reports that, and can be interrupted', async () => {
  const tokenFile = await token(TOKEN);
  const first = await node({ begin: { kind: 'init', tokenFile } });
  const begin = { kind: 'join', at: `127.0.0.1:${first.port}`, tokenFile };
  const options = [await node({ begin }), await node({ begin, roles: ['broker'] }), await node({ begin })];
  const [member, broker, stopped] = options.map(opening);
  for (const { detail } of [member, broker, stopped])
    await expect.poll(detail).toContain(`waiting to join the cluster: no member answers at ${begin.at}`);
  expect(await stopped.stop()).toBe('interrupted');

  (await open(first)).member.letIn();
  const joined = await Promise.all([member.opened, broker.opened]);
  expect(joined.map((meta) => meta.member.nodeId).sort()).toEqual([2, 3]);
});
