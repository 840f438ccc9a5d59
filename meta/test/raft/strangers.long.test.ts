import { cp, readFile, rm } from 'node:fs/promises';
import { silentLogger, systemRandom } from '@robustmq/core';
import { markHistory } from '@robustmq/core/internal/cluster';
import { expect, it, onTestFinished } from 'vitest';
import { put } from '../port-suite.ts';
import { realNodes } from './real-nodes.ts';

const { node, open, opening, createCluster, three } = realNodes();

const POLL = { timeout: 30_000 };
const closeAll = (metas) => Promise.all(metas.map((meta) => meta.close()));
const name = (meta, id) => meta.commit(put('name', 'cluster/id', id));
const nameOf = async (meta) => Buffer.from((await meta.get('cluster/id')).value).toString();

function recordWarnings() {
  const lines = [];
  const warn = (fields, text) => lines.push(`${text} ${fields.err?.message} ${fields.why}`);
  return { logger: { ...silentLogger, warn }, logged: () => lines.join('\n') };
}

it('a member of an earlier cluster with the same token and addresses is refused, and neither cluster changes', async () => {
  const earlier = await three();
  await name(earlier.metas[0], 'earlier');
  for (const meta of earlier.metas) await meta.list({ prefix: '' });
  await closeAll(earlier.metas);
  const { logger, logged } = recordWarnings();
  const { one, begin } = await createCluster({ port: earlier.nodes[0].port, logger });
  await name(one, 'current');
  const two = await open(await node({ begin, port: earlier.nodes[1].port }));

  const stranger = opening(earlier.nodes[2]);
  const refusal = /node 3 has the data of cluster earlier, and node 1 that of cluster current.*empty data directory/;
  await expect.poll(stranger.detail, POLL).toMatch(refusal);
  expect(logged()).toMatch(refusal);
  expect(await two.commit(put('a', 'k', 'v'))).toMatchObject({ ok: true });
  for (const meta of [one, two]) expect(await nameOf(meta)).toBe('current');

  await closeAll([one, two]);
  await open(earlier.nodes[0]);
  expect(await nameOf(await stranger.opened)).toBe('earlier');
  expect(await (await stranger.opened).get('k')).toBeUndefined();
});

it('a single voter stops when a running cluster expects one of its own members at that address', async () => {
  const { nodes, metas } = await three();
  const second = await createCluster();
  await closeAll([metas[0], second.one]);
  const use = async (meta) => await (await meta).get('');
  const opened = open({ ...second.first, port: nodes[0].port });
  await expect.poll(() => use(opened).catch(({ code }) => code), POLL).toBe('CLUSTER_EXISTS');
  expect(await metas[1].commit(put('a', 'k', 'v'))).toMatchObject({ ok: true });
});

it('a running node without the role meta is not served by another cluster at the address of its own', async () => {
  const { logger, logged } = recordWarnings();
  const other = await createCluster({ logger });
  await name(other.one, 'other');
  await (await open(await node({ begin: other.begin, roles: ['broker'] }))).close();
  await other.one.member.remove(2);
  await other.one.close();
  const { first, one, begin } = await createCluster({ port: other.first.port });
  await name(one, 'own');
  const options = await node({ begin, roles: ['broker'] });
  const broker = await open(options);
  await one.close();

  const stranger = await open(other.first);
  const refusal = /node 2 does not belong to cluster other/;
  await expect.poll(() => broker.health().detail, POLL).toMatch(refusal);
  expect(logged()).toMatch(refusal);
  await expect.poll(stranger.member.refusedPeers).toEqual([{ node: 2, why: expect.stringMatching(refusal) }]);
  await expect(open(options)).rejects.toMatchObject({ code: 'DATA_FOREIGN' });
  await stranger.close();
  await open(first);
  expect(await nameOf(broker)).toBe('own');
});

it('a clone that advertises the address of a running member gives way, and causes no election', async () => {
  const { nodes, metas } = await three();
  await metas[2].close();
  const clone = await node({ advertised: `127.0.0.1:${nodes[2].port}` });
  await cp(nodes[2].dir, clone.dir, { recursive: true });
  const votersUp = () => Promise.all(metas.slice(0, 2).map(async ({ member }) => (await member.status()).votersUp));
  await expect.poll(votersUp, POLL).toEqual([2, 2]);
  const original = await open(nodes[2]);
  await expect.poll(votersUp, POLL).toEqual([3, 3]);
  const { term } = await original.member.status();

  await expect(opening(clone).opened).rejects.toMatchObject({ code: 'NODE_TWICE' });
  expect(await original.commit(put('a', 'k', 'v'))).toMatchObject({ ok: true });
  expect(await original.member.status()).toMatchObject({ term });
}, 60_000);

it('clones of a sole voter and of a learner give way, although they advertise the same addresses', async () => {
  const { first, one, begin } = await createCluster();
  const second = await node({ begin });
  const two = await open(second);
  const broker = await open(await node({ begin, roles: ['broker'] }));
  await name(broker, 'own');
  for (const { dir, port } of [first, second]) {
    const clone = await node({ advertised: `127.0.0.1:${port}`, restoreCheck: 'off' });
    await cp(dir, clone.dir, { recursive: true });
    await expect(opening(clone).opened).rejects.toMatchObject({ code: 'NODE_TWICE' });
  }
  await name(two, 'still own');
  for (const meta of [one, two, broker]) expect(await nameOf(meta)).toBe('still own');
});

it("a learner's old machine gives way to the one that its directory was copied to", async () => {
  const { first, one, begin } = await createCluster();
  const [old, moved] = [await node({ begin }), await node({ restoreCheck: 'off' })];
  await (await open(old)).close();
  await cp(old.dir, moved.dir, { recursive: true });
  const two = await open(moved);
  const { commit } = await two.member.status();
  const reported = async () => JSON.parse(await readFile(`${first.dir}/PROGRESS`, 'utf8'))[2].commit;
  await expect.poll(reported, POLL).toBeGreaterThanOrEqual(commit);

  await expect(opening(old).opened).rejects.toMatchObject({ code: 'NODE_TWICE' });
  await name(two, 'own');
  expect(await nameOf(one)).toBe('own');
}, 60_000);

it('an empty node waits while two clusters answer at meta.addrs, and joins its own once the other is stopped', async () => {
  const [own, other] = await Promise.all([createCluster(), createCluster()]);
  await name(own.one, 'own');
  for (const id of ['a', 'longer', 'log']) await other.one.commit(put(id, 'cluster/id', 'other'));
  const empty = await node({ tokenFile: own.begin.tokenFile });
  const joining = opening({ ...empty, addrs: [own.begin.at, other.begin.at, `127.0.0.1:${empty.port}`] });
  await expect.poll(joining.detail).toContain('are members of different clusters');
  await other.one.close();
  expect(await nameOf(await joining.opened)).toBe('own');
});

it('after all members have gone back to a backup, a volume from before that is refused', async () => {
  const { nodes, metas } = await three();
  await closeAll(metas);
  const restored = nodes.map((one) => ({ ...one, dir: `${one.dir}/../restored-${one.port}`, restoreCheck: 'off' }));
  for (const [at, { dir }] of nodes.entries()) await cp(dir, restored[at].dir, { recursive: true });
  onTestFinished(() => Promise.all(restored.map(({ dir }) => rm(dir, { recursive: true, force: true }))));
  const run = async (all, value, prepare) => {
    const opened = await Promise.all(all.map((one) => open(one)));
    await prepare?.(opened[0]);
    await opened[0].commit(put(value, 'k', value));
    for (const meta of opened) await meta.get('k');
    await closeAll(opened);
  };
  // it gets the higher term
  for (const value of ['old', 'older']) await run(nodes, value);
  await run(restored, 'acknowledged', (meta) => markHistory(meta, systemRandom));

  const [stale, first] = [opening(nodes[2]), opening(restored[0])];
  await expect.poll(stale.detail, POLL).toMatch('nodes 1 and 3 have different histories');
  const healthy = [await open(restored[1]), await first.opened];
  for (const meta of healthy) expect(Buffer.from((await meta.get('k')).value).toString()).toBe('acknowledged');
  await closeAll(healthy);
}, 90_000);
