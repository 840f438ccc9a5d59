import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { openNode } from './harness.ts';

async function open(options = {}) {
  const node = await openNode({ clock: new VirtualClock(), ...options });
  onTestFinished(() => node.close());
  return node;
}

test('without storage.maxShards, the 100,001st shard is accepted with a warning', async () => {
  const { storage } = await open();
  for (let i = 0; i < 10; i++) await storage.createTopic(`t${i}`, { overrides: { shards: 10_000 } });
  expect(storage.status().warnings).toEqual([]);
  await storage.createTopic('more');
  expect(storage.status()).toMatchObject({ ready: true, warnings: [{ code: 'TOO_MANY_SHARDS' }] });
  await storage.deleteTopic('more');
  expect(storage.status().warnings).toEqual([]);
});

test('storage.maxShards refuses to create or grow a topic beyond it, except an internal one', async () => {
  const { storage } = await open({ tuning: { maxShards: 10 } });
  await storage.createTopic('a', { overrides: { shards: 9 } });
  await storage.alterTopic('a', { shards: 10 });
  const refusal = { code: 'TOPIC_INVALID', message: expect.stringContaining('may have 10 shards: they have 10') };
  await expect(storage.createTopic('b')).rejects.toMatchObject(refusal);
  await expect(storage.createTopic('b', { validateOnly: true })).rejects.toMatchObject(refusal);
  await expect(storage.ensureTopic('b')).rejects.toMatchObject(refusal);
  await expect(storage.alterTopic('a', { shards: 11 })).rejects.toMatchObject(refusal);
  expect((await storage.internalTopic('__queues')).internal).toBe(true);
  expect(storage.status().warnings).toEqual([]);
});

test('existing topics beyond storage.maxShards open, and their settings can be altered', async () => {
  const before = await open();
  await before.storage.createTopic('a', { overrides: { shards: 20 } });
  await before.close();
  const { storage } = await open({ meta: before.meta, tuning: { maxShards: 10 } });
  expect((await storage.alterTopic('a', { retention: { ms: 1000 } })).shards).toBe(20);
  expect(storage.status()).toMatchObject({ ready: true, warnings: [{ code: 'TOO_MANY_SHARDS' }] });
});
