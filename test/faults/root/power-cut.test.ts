import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Clients } from '../../support/clients.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { Disks } from '../chaos/disks.ts';
import { ENGINES, Stores } from '../matrix/engines.ts';
import { ShardLoad } from '../postgres/shard-load.ts';

const disks = new Disks();

test.each(['azure', 'hdfs', 'postgres'])(
  'a topic on %s loses nothing when its node loses power',
  async (engine) => {
    const nodes = await startNode(engine);
    const load = new ShardLoad(nodes, 'orders', 0);
    load.start();
    await load.progress();
    await crash(nodes, 'power cut');
    await load.progress();
    await load.stop();
    await load.expectStored();
  },
  300_000,
);

test('a topic in memory loses its records in a crash, and reuses no offset', async () => {
  const nodes = await startNode('memory');
  const clients = new Clients(nodes.portsOf(1));
  await clients.kcatPublish('orders', ['first']);
  let last = 0;
  for (const fault of ['power cut', 'kill -9'] as const) {
    await crash(nodes, fault);
    await clients.kcatPublish('orders', [fault]);
    const records = await clients.kcatAll('orders', '%o %s\n');
    expect(records).toEqual([expect.stringContaining(fault)]);
    const offset = Number.parseInt(records[0], 10);
    expect(offset).toBeGreaterThan(last);
    last = offset;
  }
});

/** Starts a single node on its own disk, with the topic `orders` on this engine. */
async function startNode(engine: string): Promise<ClusterNodes> {
  const stores = new Stores();
  onTestFinished(() => stores.stop());
  const settings = await ENGINES.find(({ name }) => name === engine)?.settings(stores, 'power');
  const folder = await mkdtemp(join(tmpdir(), 'robust-power-cut-'));
  const sets = [`engines.store=${JSON.stringify(settings)}`];
  const nodes = new ClusterNodes({ folder, sets, prepare: (disk) => disks.make(disk) });
  onTestFinished(async () => {
    await nodes.close();
    await disks.discardAll();
    await rm(folder, { recursive: true });
  });
  await nodes.beginAlone();
  await nodes.admin(1, 'POST', 'topics', { name: 'orders', settings: { shards: 1, engine: 'store' } });
  return nodes;
}

async function crash(nodes: ClusterNodes, fault: 'power cut' | 'kill -9'): Promise<void> {
  await nodes.node(1).kill();
  if (fault === 'power cut') await disks.cutPower(nodes.diskOf(1));
  await nodes.start(1);
}
