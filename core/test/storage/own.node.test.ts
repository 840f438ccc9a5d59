import { StorageError } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openNode, shardOf } from './harness.ts';

test('an append that arrives during a takeover is stored', async () => {
  const meta = new MemoryMeta();
  const node = await openNode({ meta });
  onTestFinished(() => node.close());
  const shard = await shardOf(node.storage, 'orders');
  const commit = meta.commit.bind(meta);
  const appended = new Promise((resolve) => {
    meta.commit = (...change) => {
      meta.commit = commit;
      resolve(shard.append([batch(['a'])]));
      return commit(...change);
    };
  });
  await shard.own();
  expect(await appended).toMatchObject({ base: 0, next: 1 });
});

test('a shard that failed to open is retried without any client request', async () => {
  const meta = new MemoryMeta();
  const node = await openNode({ meta, tuning: { maintenanceIntervalMs: 10 } });
  onTestFinished(() => node.close());
  const shard = await shardOf(node.storage, 'orders');
  const commit = meta.commit;
  meta.commit = () => Promise.reject(new StorageError('DISK_FULL', 'no room', { outcome: 'none' }));
  await expect(shard.own()).rejects.toThrow();
  expect(node.storage.status().problems).toMatchObject([{ where: 'orders/0' }]);
  meta.commit = commit;
  await expect.poll(() => node.storage.status().problems, { timeout: 30_000 }).toEqual([]);
});
