import { cp, rename, rm } from 'node:fs/promises';
import { silentLogger } from '@robustmq/core';
import { expect, it } from 'vitest';
import { put } from '../port-suite.ts';
import { realNodes } from './real-nodes.ts';

const { node, open, opening, createCluster, three } = realNodes();

const backUp = ({ dir }) => cp(dir, `${dir}-backup`, { recursive: true });
const closeAll = (metas) => Promise.all(metas.map((meta) => meta.close()));

async function restore({ dir }) {
  await rm(dir, { recursive: true });
  await rename(`${dir}-backup`, dir);
}

/** A missing marker is trusted, like the intact one of a block-level snapshot. */
async function restoreBlocks(node) {
  await restore(node);
  await rm(`${node.dir}/MARKER`);
}

it('a member restored from a block-level snapshot is noticed by a restarted peer that lacks the last commits too', async () => {
  const { nodes, metas } = await three();
  await metas[1].close();
  await backUp(nodes[1]);
  await metas[2].close();
  const later = await open(nodes[1]);
  await later.commit(put('a', 'early', 'v'));
  const witness = await open(nodes[2]);
  await expect.poll(async () => (await witness.member.status()).votersUp).toBe(3);
  await witness.close();
  await later.commit(put('b', 'late', 'v'));
  await closeAll([metas[0], later]);
  await restoreBlocks(nodes[1]);

  const [restored, away] = [opening(nodes[1]), opening(nodes[2])];
  await expect.poll(restored.detail, { timeout: 20_000 }).toMatch(/backup.*waiting for node 1 /);
  await open(nodes[0]);
  for (const { opened } of [restored, away]) expect(await (await opened).get('late')).toBeDefined();
});

it('a learner restored from a block-level snapshot catches up with a leader that remembers its longer log', async () => {
  const second = await node({ begin: (await createCluster()).begin });
  await (await open(second)).close();
  await backUp(second);
  const later = await open(second);
  for (const id of ['a', 'b', 'c']) await later.commit(put(id, 'late', id));
  await later.close();
  await restoreBlocks(second);
  expect(await (await open(second)).get('late')).toBeDefined();
});

it('a restored member catches up with a leader that remembers its longer log, and then votes again', async () => {
  const { nodes, metas } = await three();
  await metas[2].close();
  await backUp(nodes[2]);
  const later = await open(nodes[2]);
  await later.commit(put('a', 'late', 'v'));
  await later.close();
  await restore(nodes[2]);
  const restored = await open(nodes[2]);
  expect(await restored.get('late')).toBeDefined();

  // The restored member is trusted from now on, so it can restart while the first node is down.
  await closeAll([restored, metas[0]]);
  expect(await (await open(nodes[2])).commit(put('b', 'next', 'v'))).toMatchObject({ ok: true });
});

it('a restored member and one that was down wait for the member that has the acknowledged commits', async () => {
  const { nodes, metas } = await three();
  await metas[1].close();
  await backUp(nodes[1]);
  const later = await open(nodes[1]);
  await metas[2].close();
  await later.commit(put('a', 'late', 'v'));
  await closeAll([metas[0], later]);
  await restore(nodes[1]);

  const [restored, away] = [opening(nodes[1]), opening(nodes[2])];
  await expect.poll(restored.detail).toMatch(/backup.*waiting for node 1 at [^,]*\. Start.*node\.restoreCheck=off/);
  await open(nodes[0]);
  for (const { opened } of [restored, away]) expect(await (await opened).get('late')).toBeDefined();
});

it('three restored members start together, and restoreCheck=off starts one that would wait for a lost member', async () => {
  const { nodes, metas } = await three();
  await metas[0].commit(put('a', 'kept', 'v'));
  await closeAll(metas);
  for (const each of nodes) await backUp(each).then(() => restore(each));
  const copies = await Promise.all(nodes.map(open));
  for (const meta of copies) expect(await meta.get('kept')).toBeDefined();

  await closeAll(copies);
  await backUp(nodes[1]).then(() => restore(nodes[1]));
  const [overridden] = await Promise.all([open({ ...nodes[1], restoreCheck: 'off' }), open(nodes[2])]);
  expect(await overridden.get('kept')).toBeDefined();
});

it('a restored single-node cluster starts with a warning', async () => {
  const { first, one } = await createCluster();
  await one.close();
  await backUp(first).then(() => restore(first));
  const warnings = [];
  await open({ ...first, logger: { ...silentLogger, warn: (_, text) => warnings.push(text) } });
  expect(warnings).toEqual([expect.stringContaining('restored from a backup')]);
});
