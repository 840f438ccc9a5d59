import { noopMetrics, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { Queues } from '../../src/queue/queues.ts';
import { FakeStorage } from '../fake-storage.ts';

test('a dispatcher waits for slow-loading state without having to retry every second', async () => {
  const [storage, clock] = [new FakeStorage(), new VirtualClock()];
  const isRead = Promise.withResolvers<void>();
  for (const shard of storage.shards(await storage.internalTopic('__queues'))) {
    const offsets = await shard.offsets();
    vi.spyOn(shard, 'offsets').mockImplementation(() => isRead.promise.then(() => offsets));
  }
  const queues = Queues.acquire({ storage, clock, node: { id: 1 }, logger: silentLogger, metrics: noopMetrics });
  const shard = storage.shard(await storage.createTopic('jobs'), 0);
  const resumed = queues.dispatched('jobs').resume(shard).catch(String);
  for (let second = 0; second < 10; second++) {
    await new Promise((resolve) => setImmediate(resolve));
    await clock.advance(1000);
  }
  isRead.resolve();
  expect(await resumed).toBeNull();
  await queues.release();
});
