import type { TopicOverrides, TopicPolicy } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { durableMemoryEngine } from './durable-memory-engine.ts';
import { batch, DEFAULTS, openInstanceOf, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const REFUSED = { code: 'TOPIC_PROTECTED', hint: expect.stringContaining('--protected false') };
const DELETING: readonly TopicOverrides[] = [
  { retention: { ms: 1000 } },
  { retention: { bytes: 1000 } },
  { cleanup: 'compact' },
  { messageTtlMs: 1000 },
  { engine: 'memory' },
];

function policyOf(overrides?: TopicOverrides, match = 'orders*'): TopicPolicy {
  return {
    rules: overrides ? [{ match, overrides }] : [],
    defaults: { ...DEFAULTS, engine: 'disk' },
    autoCreate: true,
  };
}

async function open(rule?: TopicOverrides, format = 2) {
  const meta = new MemoryMeta();
  const engines = new Map([
    ['memory', await openMemoryInstance('memory', meta)],
    ['disk', await openInstanceOf(durableMemoryEngine(), 'disk', meta)],
  ]);
  const node = await openNode({ meta, engines, policy: policyOf(rule), format: () => format });
  onTestFinished(() => node.close());
  return node.storage;
}

test.each(['topic', 'rule'])('a topic that its %s protects is deleted only once the protection is off', async (by) => {
  const storage = await open(by === 'rule' ? { protected: true } : undefined);
  await storage.createTopic('orders', { overrides: by === 'topic' ? { protected: true } : {} });
  await (await shardOf(storage, 'orders')).append([batch(['one'])]);
  const deleteWhenRead = vi.fn((_topic, remove) => remove());
  servicesOf(storage).holds.register({ id: 'r', name: 'r' }, { from: () => 0, beforeCreate: vi.fn(), deleteWhenRead });
  await expect(storage.deleteTopic('orders')).rejects.toMatchObject(REFUSED);
  expect(deleteWhenRead).not.toHaveBeenCalled();
  expect(await readAll(await shardOf(storage, 'orders'))).toEqual(['0:one']);
  await storage.alterTopic('orders', { protected: false });
  await storage.deleteTopic('orders');
});

test('a deletion that waits for a reader is refused if the topic is protected meanwhile', async () => {
  const storage = await open();
  await storage.createTopic('orders');
  const deleteWhenRead = (_topic, remove) => storage.alterTopic('orders', { protected: true }).then(remove);
  servicesOf(storage).holds.register({ id: 'r', name: 'r' }, { from: () => 0, beforeCreate: vi.fn(), deleteWhenRead });
  await expect(storage.deleteTopic('orders')).rejects.toMatchObject(REFUSED);
});

test.each(DELETING)('the change %j is refused, also together with the end of the protection', async (change) => {
  const storage = await open();
  const topic = await storage.createTopic('orders', { overrides: { protected: true } });
  const options = { allowWeakerDurability: true };
  for (const more of [{}, { protected: false }, { protected: null }])
    for (const validateOnly of [true, false])
      await expect(
        storage.alterTopic('orders', { ...change, ...more }, { ...options, validateOnly }),
      ).rejects.toMatchObject(REFUSED);
  expect(storage.topic('orders')).toEqual(topic);
  await storage.alterTopic('orders', { protected: null });
  await storage.alterTopic('orders', change, options);
});

test.each(DELETING)('a rule with %j is refused, even if the loss of data is accepted', async (change) => {
  const storage = await open({ protected: true });
  await storage.createTopic('orders');
  for (const isProtected of [true, false]) {
    const policy = policyOf({ ...change, protected: isProtected });
    expect(() => storage.setPolicy(policy)).toThrow(expect.objectContaining(REFUSED));
    await expect(storage.sharePolicy(policy, { protectData: false })).rejects.toMatchObject(REFUSED);
  }
  storage.setPolicy(policyOf({ protected: false }), { protectData: true });
  storage.setPolicy(policyOf(change));
});

test('a rule that no longer matches does not end the protection unnoticed', async () => {
  const storage = await open({ protected: true });
  await storage.createTopic('orders');
  expect(() => storage.setPolicy(policyOf({ protected: true }, 'ordres*'), { protectData: true })).toThrow(
    'orders (it would no longer be protected',
  );
});

test('a protected topic takes changes that delete nothing, and its retention applies', async () => {
  const storage = await open();
  await storage.createTopic('orders', { overrides: { protected: true, retention: { ms: 1 } } });
  const shard = await shardOf(storage, 'orders');
  await shard.append([batch(['one'])]);
  await expect.poll(async () => (await shard.offsets()).logStart, { timeout: 20_000 }).toBe(1);
  const { settings } = await storage.alterTopic('orders', { shards: 2, retention: { ms: 60_000 } });
  expect(settings).toMatchObject({ protected: true, shards: 2, retention: { ms: 60_000 } });
}, 30_000);

test('a rule does not protect the topics in which brokers keep their state', async () => {
  const storage = await open();
  storage.setPolicy(policyOf({ protected: true }, '*'));
  expect((await storage.createTopic('orders')).settings.protected).toBe(true);
  expect((await storage.internalTopic('__groups')).settings.protected).toBeUndefined();
});

test('the setting is refused while nodes of format 1 may run', async () => {
  const storage = await open(undefined, 1);
  const refused = { code: 'NOT_SUPPORTED', message: expect.stringContaining('format 2') };
  await expect(storage.createTopic('orders', { overrides: { protected: true } })).rejects.toMatchObject(refused);
  await storage.createTopic('orders');
  await expect(storage.alterTopic('orders', { protected: true })).rejects.toMatchObject(refused);
  await expect(storage.sharePolicy(policyOf({ protected: true }))).rejects.toMatchObject(refused);
});
