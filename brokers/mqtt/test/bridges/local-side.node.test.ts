import { StorageError, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { bridgesSchema } from '../../src/bridges/settings.ts';
import { startOn } from '../start-broker.ts';

afterEach(closeWorlds);

const defaultsOf = ({ properties }) =>
  Object.fromEntries(Object.entries(properties).map(([name, schema]) => [name, schema.default]));

function bridgeTo(address, direction) {
  const topics = [{ ...defaultsOf(bridgesSchema.items.properties.topics.items), pattern: '#', direction }];
  return { ...defaultsOf(bridgesSchema.items), name: 'hub', address, topics, maxRestartDelayMs: 100 };
}

test('an incoming message is not acknowledged while the disk is full', async () => {
  const { storage } = (await new World().host()).node;
  const hub = await scriptedBroker();
  onTestFinished(() => hub.close());
  const shards = storage.shards(await storage.ensureTopic('mqtt'));
  const full = new StorageError('DISK_FULL', 'the disk is full');
  const spies = shards.map((shard) => vi.spyOn(shard, 'append').mockRejectedValue(full));
  const settings = { bridges: [bridgeTo(hub.address, 'in')], publishRetryMs: 0 };
  const { broker } = await startOn(storage, settings, { meta: new MemoryMeta() });
  const message = { cmd: 'publish', topic: 'a/b', payload: 'x', qos: 1, messageId: 1 };
  await expect.poll(() => hub.received('subscribe')).toHaveLength(1);
  hub.send(message);
  await expect.poll(() => hub.received('subscribe')).toHaveLength(2);
  expect(hub.received('puback')).toEqual([]);
  expect(broker.clients.bridges()[0].lastError.message).toContain('the disk is full');
  for (const spy of spies) spy.mockRestore();
  hub.send({ ...message, dup: true });
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  expect(broker.clients.bridges()).toMatchObject([{ received: 1, dropped: 0 }]);
});

test('a removed bridge keeps its session for seven days, and then leaves nothing', async () => {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const bridge = bridgeTo(`127.0.0.1:${await freePort()}`, 'out');
  const start = async (bridges, days) => {
    const clock = { ...systemClock, wall: () => systemClock.wall() + days * 86_400_000 };
    return (await startOn(storage, { bridges }, { meta, clock })).broker;
  };
  const sessionsOf = async ({ clients }) =>
    (await clients.sessions({ most: 9, search: '' })).map((one) => one.clientId);
  await (await start([bridge], 0)).close();
  for (const days of [0, 6]) {
    const broker = await start([], days);
    await expect.poll(() => broker.clients.bridges()).toMatchObject([{ name: 'hub', state: 'removed' }]);
    expect(await sessionsOf(broker)).toEqual(['$bridge/mqtt/hub']);
    await broker.close();
  }
  const last = await start([], 8);
  await expect.poll(async () => (await meta.list({ prefix: '' })).entries).toEqual([]);
  await expect.poll(() => last.clients.bridges()).toEqual([]);
  expect(await sessionsOf(last)).toEqual([]);
});
