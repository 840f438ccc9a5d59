import { expect, it } from 'vitest';
import { isRaftMember } from '../../src/index.ts';
import { realNodes } from './real-nodes.ts';

const { node, open, createCluster, three } = realNodes();

it('a wiped first node does not create a new cluster while other members contact it, and can rejoin by following the hint', async () => {
  const { nodes, metas, begin } = await three();
  await metas[0].close();
  const wiped = await node({ port: nodes[0].port });
  for (const tokenFile of [begin.tokenFile, undefined])
    await expect(open({ ...wiped, begin: { kind: 'init', tokenFile } })).rejects.toMatchObject({
      code: 'CLUSTER_EXISTS',
      hint: expect.stringMatching(/cluster remove 1 --machine-is-off.*cluster join/),
    });
  expect(await isRaftMember(wiped.dir)).toBe(false);

  await metas[1].member.remove(1);
  const joined = await open({ ...wiped, begin: { ...begin, at: `127.0.0.1:${nodes[1].port}` } });
  expect(joined.member.nodeId).toBe(4);
});

it('a node at a new address does not create a new cluster while a seed answers', async () => {
  const { begin } = await createCluster();
  for (const tokenFile of [begin.tokenFile, undefined])
    await expect(open(await node({ begin: { kind: 'init', tokenFile }, seeds: [begin.at] }))).rejects.toMatchObject({
      code: 'CLUSTER_EXISTS',
      message: expect.stringContaining(begin.at),
    });
});

it('a node whose only seed is itself creates a new cluster', async () => {
  const first = await node({ begin: { kind: 'init' } });
  expect((await open({ ...first, seeds: [`127.0.0.1:${first.port}`] })).member.isFounder).toBe(true);
});
