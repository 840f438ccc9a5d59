import { rename } from 'node:fs/promises';
import { silentLogger } from '@robustmq/core';
import { expect, it } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { realNodes, TOKEN, tlsOf, votersOf } from '../real-nodes.ts';

const { node, opening, token } = realNodes();

async function listed(count: number, options = {}) {
  const tokenFile = await token(TOKEN);
  const nodes = await Promise.all(Array.from({ length: count }, () => node({ tokenFile, ...options })));
  const addrs = nodes.map(({ port }) => `127.0.0.1:${port}`);
  return { nodes: nodes.map((one) => ({ ...one, addrs })), addrs, tokenFile };
}

/** Opens a node, and lets it admit others as a server does. */
function start(options) {
  const started = opening(options);
  const opened = started.opened.then((meta) => {
    meta.member.letIn();
    return meta;
  });
  opened.catch(() => {}); // tests that stop the node do not await it
  return { ...started, opened };
}

it('a waiting node logs each new reason once, and then the end of its wait', async () => {
  const lines = [];
  const log = (fields, message) => lines.push([fields, message]);
  const logger = { ...silentLogger, warn: log, info: log };
  logger.child = () => logger;
  const { nodes, addrs } = await listed(3);
  const first = start({ ...nodes[0], logger });
  await expect.poll(first.detail).toMatch(`${addrs[1]} refuses connections`);
  const second = start(nodes[1]);
  await expect.poll(first.detail).not.toMatch(`${addrs[1]} refuses connections`);
  await expect.poll(second.detail).toMatch(`${addrs[2]} refuses connections`);
  await Promise.all([first, second, start(nodes[2])].map(({ opened }) => opened));

  const states = lines.filter(([{ stateOf }]) => stateOf === 'discovery');
  const [last, ...waiting] = states.map(([, message]) => message).reverse();
  expect(last).toBe('this node founds the cluster');
  expect(waiting.length).toBeGreaterThan(1);
  expect(waiting.filter((line, at) => line === waiting[at + 1])).toEqual([]);
});

it('nodes with TLS form one cluster, admit unlisted nodes, and find each other at new addresses', async () => {
  const tls = tlsOf('server', 'authority');
  const { nodes, addrs, tokenFile } = await listed(3, { tls });
  const unlisted = [await node({ addrs, tokenFile, tls, roles: ['broker'] }), await node({ addrs, tokenFile, tls })];
  const early = [...unlisted, nodes[2], nodes[0]].map(start);
  for (const [at, { detail }] of early.entries()) {
    const reason = at === 0 ? 'no node of meta.addrs answers as a member of a cluster' : 'every node of meta.addrs';
    await expect.poll(detail).toMatch(`${reason}: ${addrs[1]} refuses connections`);
  }
  const metas = await Promise.all([...early, start(nodes[1])].map(({ opened }) => opened));
  expect(metas.map(({ member }) => member.isFounder)).toEqual([false, false, false, true, false]);
  expect(metas.slice(0, 2).map(({ member }) => member.nodeId > 3)).toEqual([true, true]);
  await metas[0].commit({ id: 'one', puts: [{ key: 'key', value: Buffer.from('value') }] });
  for (const meta of metas) await meta.close();

  const ports = [await freePort(), await freePort(), await freePort()];
  const moved = [...nodes.map((one, index) => ({ ...one, port: ports[index] })), unlisted[0]];
  const newAddrs = ports.map((port) => `127.0.0.1:${port}`);
  for (const { opened } of moved.map((one) => start({ ...one, addrs: newAddrs })))
    expect(await (await opened).get('key')).toBeDefined();
});

it('a node names the listed nodes that have another token, list or TLS setting', async () => {
  const { nodes, addrs } = await listed(4);
  start({ ...nodes[1], tokenFile: await token('another secret that somebody chose') });
  start({ ...nodes[2], addrs: addrs.slice(0, 3) });
  start({ ...nodes[3], tls: tlsOf('server', 'authority') });
  const { detail, stop } = start(nodes[0]);
  await expect
    .poll(detail)
    .toMatch(new RegExp(`${addrs[1]} has another token.*${addrs[2]} has a different list.*${addrs[3]} .*cluster.tls`));
  expect(detail()).not.toMatch(/meta-[0-9a-f]{32}/);
  expect(await stop()).toBe('interrupted');
});

it('a founder serves only once a second node has joined, also after a restart, and is not replaced if wiped', async () => {
  const { nodes, addrs, tokenFile } = await listed(2);
  const second = opening(nodes[1]);
  // it admits nobody, as if it had crashed right after founding
  await (await opening(nodes[0]).opened).close();
  await second.stop();

  const warnings: string[] = [];
  const logger = { ...nodes[0].logger, warn: (_: object, text: string) => warnings.push(text) };
  const founder = await start({ ...nodes[0], logger }).opened;
  const formed = founder.member.formed();
  await expect.poll(() => warnings.join()).toContain(`waits for one of ${addrs[1]} to join`);
  await start(nodes[1]).opened;
  await formed;
  expect(await votersOf(founder)).toEqual([1]);

  await founder.close();
  const wiped = start(await node({ addrs, tokenFile, port: nodes[0].port }));
  await expect.poll(wiped.detail).toMatch(/has no leader.*cluster recover/);
});

it('a list without a token is refused', async () => {
  const { nodes } = await listed(1, { tokenFile: undefined });
  await expect(start(nodes[0]).opened).rejects.toMatchObject({ code: 'TOKEN_INVALID' });
});

it.each(['addrs', 'join'])('with %s, only a node that listens at the address of a member replaces it', async (how) => {
  const { nodes, addrs, tokenFile } = await listed(3);
  const [first, second, third] = await Promise.all(nodes.map((one) => start(one).opened));
  await expect.poll(() => votersOf(first)).toHaveLength(3);
  await third.close();
  let obstacle: string | undefined;
  for (const { member } of [first, second]) member.letIn({ maxNodes: 3, removeReplaced: async () => obstacle });
  const joining = how === 'addrs' ? { addrs, tokenFile } : { begin: { kind: 'join', at: addrs[0], tokenFile } };

  const misconfigured = start(await node({ ...joining, advertised: addrs[2] }));
  await expect.poll(misconfigured.detail).toContain('do not reach this node at that address');
  await misconfigured.stop();

  obstacle = 'it has records';
  const unmounted = await node({ ...joining, port: nodes[2].port });
  const waiting = start(unmounted);
  await expect.poll(waiting.detail).toContain(obstacle);
  await rename(unmounted.dir, `${unmounted.dir}.hidden`);
  await rename(nodes[2].dir, unmounted.dir);
  await expect(waiting.opened).rejects.toThrow('was replaced while this node waited');

  const empty = await node({ ...joining, port: nodes[2].port });
  const wiped = start(empty);
  await expect.poll(wiped.detail).toContain(obstacle);
  obstacle = undefined;
  const replacement = await wiped.opened;
  await expect.poll(() => votersOf(first)).toEqual([1, second.member.nodeId, 4]);

  await replacement.close();
  await expect(start(unmounted).opened).rejects.toMatchObject({ code: 'MEMBER_REMOVED' });

  const aside = (options) => ({ ...options, setAside: (id) => rename(options.dir, `${options.dir}.${id}`) });
  const expectRefusal = (options) =>
    expect(start(aside(options)).opened).rejects.toMatchObject({ code: 'MEMBER_REMOVED' });
  await expect(start(aside({ ...unmounted, begin: undefined, addrs: [] })).opened).rejects.toMatchObject({
    hint: expect.stringContaining('robust-server cluster join 127.0.0.1:'),
  });
  const elsewhere = start(aside({ ...unmounted, nodeId: 4, port: await freePort() }));
  await expect(elsewhere.opened).rejects.toMatchObject({ code: 'NODE_ID_CHANGED' });
  const warnings: string[] = [];
  const logger = { ...unmounted.logger, warn: (_: object, text: string) => warnings.push(text) };
  const returned = await start(aside({ ...unmounted, logger, nodeId: how === 'addrs' ? third.member.nodeId : 4 }))
    .opened;
  await expect.poll(() => votersOf(first)).toEqual([1, second.member.nodeId, 5]);
  expect(warnings.join()).not.toContain('was removed');
  await returned.close();

  // what an operator has removed stays out, whether or not it was replaced before
  await first.member.remove(4);
  await expectRefusal(empty);
  await first.member.remove(5);
  await expectRefusal(unmounted);
});

it('a member that is removed while it runs logs how it can join again', async () => {
  const { nodes } = await listed(2);
  const warnings: string[] = [];
  const logger = { ...nodes[1].logger, warn: (_: object, text: string) => warnings.push(text) };
  const [first, second] = await Promise.all(nodes.map((one) => start({ ...one, logger }).opened));
  await first.member.remove(second.member.nodeId);
  await expect.poll(() => warnings.join()).toContain('node 2 was removed from the cluster. It can join again');
});
