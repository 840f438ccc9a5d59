import { expect, test } from 'vitest';
import { put } from '../../../../meta/test/port-suite.ts';
import { realNodes } from '../../../../meta/test/raft/real-nodes.ts';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';

const { node: member, open, opening, createCluster } = realNodes();

test('a node that refuses a member of an earlier cluster warns, stays ready and keeps its records', async () => {
  const { first, one, begin } = await createCluster();
  await one.commit(put('name', 'cluster/id', 'earlier'));
  const stranger = await member({ begin });
  await (await open(stranger)).close();
  await one.close();
  const sets = [`meta.port=${first.port}`, 'cluster.port=0'];
  await withNode({ sets, world: { begin: first.begin } }, async (node) => {
    const get = async (path: string) => (await fetch(urlOf(node) + path)).text();
    await command(['topic', 'create', 'orders', '--shards', '1', '--engine', 'local'], { node });
    expect(await command(['pub', 'orders', 'acknowledged'], { node })).toMatchObject({ code: 0 });
    opening(stranger);
    await expect.poll(() => get('/readyz')).toMatch(/PEER_REFUSED node 2: .*cluster earlier/);
    expect(await get('/metrics')).toMatch(/^robust_cluster_refused_peers\S* 1$/m);
    expect(await command(['status'], { node })).toMatchObject({
      code: 0,
      out: expect.stringContaining('PEER_REFUSED'),
    });
    expect((await command(['sub', 'orders', '--from', 'start', '--no-follow'], { node })).out).toBe('acknowledged\n');
  });
});
