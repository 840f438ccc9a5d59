/** Voters and wiped members are replaced in a cluster that has nodes of the last release. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const oldBin = requireRelease('a633bc55');
const folder = await mkdtemp(join(tmpdir(), 'robust-members-'));
const nodes = new ClusterNodes({ folder, sets: [] });
try {
  for (const id of [3, 4]) nodes.install(id, oldBin);
  await nodes.begin();
  await nodes.grow(1);
  await nodes.stop(1);
  await nodes.start(1, [], ['meta.replaceAfterMs=3000']);
  await nodes.command(1, 'topic', 'create', 'kept', '--shards', '1');
  await nodes.command(1, 'pub', 'kept', 'a record');

  await lead(2);
  await nodes.node(3).kill();
  await until('a warning', async () => (await nodes.admin(2, 'GET', '/status.json')).includes('VOTER_DOWN'));
  assert.match(await nodes.command(2, 'cluster', 'status'), /Node 3 is down. A learner takes its vote/);
  assert.match(await nodes.admin(2, 'GET', '/metrics'), /^robust_cluster_spare_members\S* 1$/m);
  await lead(1);
  await expectVoters(4, '1,2,4');
  await nodes.start(3);
  await expectVoters(3, '1,2,4');

  await lead(4);
  await nodes.node(2).kill();
  const id = await nodes.rejoin(2);
  await until(`node ${id} to pass its probe`, () => nodes.admin(id, 'GET', '/readyz/node').then(() => true));
  await expectVoters(id, '1,3,4');
  await until('all replicas', async () => (await nodes.status(3)).replicas?.underReplicated === 0);
  console.log('ok: nodes of a633bc55 lose and gain a vote, and lead while a wiped member rejoins');
} catch (error) {
  console.error(nodes.log);
  throw error;
} finally {
  await nodes.close();
  await rm(folder, { recursive: true });
}

function lead(to: number): Promise<void> {
  return until(`node ${to} to lead`, async () => {
    await nodes.admin(to, 'POST', 'cluster/leader', { to });
    return (await nodes.meta(to))?.leader === to;
  });
}

function expectVoters(asked: number, expected: string): Promise<void> {
  return until(`node ${asked} to see the voters ${expected}`, async () => {
    const voters = `${(await nodes.meta(asked))?.members.flatMap(({ id, isVoter }) => (isVoter ? id : []))}`;
    return voters === expected || voters;
  });
}
