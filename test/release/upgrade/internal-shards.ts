/** Nodes of an earlier release, which lack `storage.internalShards`, serve a cluster that has 100 internal shards. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { InternalState, internalShards } from '../../support/internal-state.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const oldBin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-mixed-shards-'));
const nodes = new ClusterNodes({ folder, sets: [], amqp: true, rocketmq: true });
try {
  process.env.ROBUST_STORAGE__INTERNAL_SHARDS = '100';
  await nodes.begin();
  delete process.env.ROBUST_STORAGE__INTERNAL_SHARDS;
  const state = new InternalState();
  await state.write(nodes.portsOf(1));

  await nodes.stop(3);
  nodes.install(3, oldBin);
  await nodes.start(3);
  await nodes.allUp();
  await nodes.admin(1, 'POST', 'cluster/balance');
  await until('the old node to own its share of shards', async () => {
    const status = await nodes.status(1);
    return status.moving === 0 && (status.nodes.find(({ id }) => id === 3)?.shards ?? 0) > 200;
  });
  await state.check(nodes.portsOf(3));
  await state.check(nodes.portsOf(1));
  assert.deepEqual(await internalShards(nodes.portsOf(3)), Array(7).fill(100));
  console.log('ok: an old node finds and serves the state of all protocols in 100 internal shards');
} catch (error) {
  console.error(nodes.log);
  throw error;
} finally {
  await nodes.close();
  await rm(folder, { recursive: true });
}
