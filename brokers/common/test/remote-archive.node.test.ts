import { Queues } from '@robustmq/broker-common/internal/queue';
import { noopMetrics, silentLogger, systemClock } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { Nodes, openEngine } from '../../../core/test/cluster/nodes.ts';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { batch } from '../../../core/test/storage/harness.ts';
import { TwoStores } from '../../../core/test/storage/two-stores.ts';

const eventually = (query) => expect.poll(query, { timeout: 20_000 });

it("a queue passes the hung archive of another node's shard", async () => {
  const [nodes, stores] = [new Nodes(), new TwoStores()];
  const bucket = durableMemoryEngine({ durability: 'object-store', placement: 'cluster' });
  const more = [['bad', await openEngine({ ...stores.withFaults(bucket), name: 'bad' }, nodes.meta)]];
  const { storage } = await nodes.start(1, { more });
  const queues = Queues.acquire({
    storage,
    clock: systemClock,
    node: { id: 1 },
    logger: silentLogger,
    metrics: noopMetrics,
  });
  onTestFinished(async () => {
    stores.heal();
    await queues.release();
    await nodes.close();
  });
  const topic = await storage.createTopic('t', { overrides: { engine: 'bad', shards: 2 } });
  const shards = storage.shards(topic);
  const receive = async (): Promise<number[]> => {
    const { received } = await queues.receive('jobs', shards, {
      consumer: 'c',
      max: 9,
      maxBytes: 65_536,
      maxWaitMs: 0,
    });
    return received.map(({ shard }) => shard.index);
  };
  expect(await receive()).toEqual([]);
  const owner = await nodes.start(2, { more });
  await eventually(() => storage.placement.nodes()).toHaveLength(2);
  for (const shard of shards) {
    await storage.moveShard(topic, shard.index, 2);
    await eventually(() => shard.owner).toBe(2);
    await eventually(() => owner.storage.ownerOf(topic, shard.index).node).toBe(2);
  }
  await shards[0].append([batch(['archived'])]);
  await owner.storage.shard(topic, 0).log.rollNow();
  await owner.storage.alterTopic('t', { engine: 'bucket', archive: { to: 'bad', after: 3_600_000 } });
  await eventually(() => shards[0].topic.settings.engine).toBe('bucket');
  await shards[1].append([batch(['new'])]);
  stores.fault = 'hangs';
  expect(await receive()).toEqual([1]);
  stores.heal();
  expect(await receive()).toEqual([0]);
});
