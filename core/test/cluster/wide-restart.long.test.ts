import { expect, onTestFinished, test, vi } from 'vitest';
import { Roller } from '../../src/shard/write/roller.ts';
import { Load } from '../sim/cluster/load.ts';
import { SimCluster } from '../sim/cluster/sim-cluster.ts';
import { batch } from '../storage/harness.ts';

test('a rolling restart with handovers in batches loses and repeats no record', async () => {
  const cluster = new SimCluster(1);
  const load = new Load(cluster);
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(3);
    await cluster.ask(1, (storage) => storage.createTopic('idle', { overrides: { shards: 780 } }));
    await load.add('orders', { shards: 30 });
    for (const node of [1, 2, 3]) {
      await cluster.pause(2000);
      await cluster.machines.get(node).storage.handOverInBatches(8000);
      await cluster.pause(200);
      expect((await cluster.nodeStatus(node, node)).shards).toBe(0);
      await cluster.stop(node);
      await cluster.start(node);
    }
    await load.finish();
  });
  expect(violations).toEqual([]);
});

test('a stop seals at most 256 replicated segments at once', async () => {
  const cluster = new SimCluster(1);
  onTestFinished(() => void vi.restoreAllMocks());
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(1);
    const { storage } = cluster.machines.get(1);
    const topic = await storage.createTopic('wide', { overrides: { shards: 300 } });
    await Promise.all(
      Array.from({ length: 300 }, (_, index) => storage.shard(topic, index).append([batch(['a'])], {})),
    );
    const rolls = { all: 0, pending: 0, mostAtOnce: 0 };
    const { roll } = Roller.prototype;
    vi.spyOn(Roller.prototype, 'roll').mockImplementation(function (openNext) {
      rolls.all++;
      rolls.mostAtOnce = Math.max(rolls.mostAtOnce, ++rolls.pending);
      return roll.call(this, openNext).finally(() => rolls.pending--);
    });
    await storage.drain();
    expect(rolls).toEqual({ all: 300, pending: 0, mostAtOnce: 256 });
  });
  expect(violations).toEqual([]);
});
