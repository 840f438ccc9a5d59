import { StorageError, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { RetainedMessages } from '../../src/retained/retained-messages.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

afterEach(closeWorlds);

test.each([
  ['a wider rule is added', ['s/+', '#'], ['a', 'b']],
  ['the rule is widened', ['s/#'], ['a', 'b']],
  ['the rule is narrowed', ['s/b'], ['b']],
  ['the rule is replaced by one that overlaps it', ['+/b'], ['b']],
])('the backlog is kept when %s', async (_, patterns, expected) => {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const start = (address, rules) => startOn(storage, { bridges: [bridgeTo(address, 'out', rules)] }, { meta });
  const down = `127.0.0.1:${await freePort()}`;
  const first = await start(down, ['s/+']);
  const client = await openClient(first.port);
  for (const name of ['s/a', 't/b', 's/b']) await client.publish(name, name);
  await first.broker.close();
  await (await start(down, patterns)).broker.close();
  const hub = await openHub();
  const { broker, port } = await start(hub.address, patterns);
  await (await openClient(port)).publish('s/b', 'last');
  await expect.poll(() => [...hub.accepted].sort()).toEqual(['last', ...expected.map((level) => `s/${level}`)]);
  expect(broker.clients.bridges()).toMatchObject([{ dropped: 0 }]);
});

test.each([
  [0x80, undefined],
  [0x83, undefined],
  [0x97, undefined],
  [0x90, 3_600_000],
  ['close', 3_600_000],
])(
  'a message refused with %s is kept while other names pass, with dropRefusedAfterMs %s',
  async (code, dropRefusedAfterMs) => {
    const { storage } = (await new World().host()).node;
    let refusals = 0;
    let isRefusing = true;
    const hub = await openHub({ onPublish: (text) => (isRefusing && text === 'kept' && ++refusals ? code : 0) });
    const { broker, port } = await startOn(
      storage,
      { bridges: [{ ...bridgeTo(hub.address, 'out'), dropRefusedAfterMs }] },
      { meta: new MemoryMeta() },
    );
    const client = await openClient(port);
    await client.publish('a', 'kept');
    for (const round of [1, 2, 3, 4]) {
      await expect.poll(() => refusals).toBeGreaterThanOrEqual(round);
      await client.publish('b', `${round}`);
      await expect.poll(() => hub.accepted).toContain(`${round}`);
    }
    expect(broker.clients.bridges()[0].lastError.message).toMatch(
      code === 'close' ? /closed|ECONN|EPIPE/ : /did not accept/,
    );
    if (code === 0x90) await expect.poll(() => broker.clients.bridges()[0].lag).toBeGreaterThan(0);
    isRefusing = false;
    await expect.poll(() => hub.accepted).toContain('kept');
    expect(broker.clients.bridges()).toMatchObject([{ dropped: 0 }]);
  },
);

test('incoming messages wait unacknowledged for a full shard, while outgoing ones flow', async () => {
  const { storage } = (await new World().host()).node;
  const hub = await openHub();
  const shards = storage.shards(await storage.ensureTopic('full'));
  const full = new StorageError('DISK_FULL', 'the disk is full');
  const spies = shards.map((shard) => vi.spyOn(shard, 'append').mockRejectedValue(full));
  const mappings = [{ match: 'full/#', topic: 'full' }];
  const settings = { bridges: [bridgeTo(hub.address, 'both')], publishRetryMs: 0, mappings };
  const { broker, port } = await startOn(storage, settings, { meta: new MemoryMeta() });
  const client = await openClient(port, 'full/#');
  await expect.poll(() => broker.clients.bridges()).toMatchObject([{ state: 'connected' }]);
  const send = (messageId) => hub.send({ cmd: 'publish', topic: 'full/a', payload: `${messageId}`, qos: 1, messageId });
  send(1);
  await expect.poll(() => broker.clients.bridges()[0].lastError?.message).toContain('the disk is full');
  send(2);
  await client.publish('out', 'x');
  await expect.poll(() => broker.clients.bridges()).toMatchObject([{ state: 'connected', sent: 1 }]);
  expect(hub.received('puback')).toEqual([]);
  for (const spy of spies) spy.mockRestore();
  await expect.poll(() => hub.received('puback').map(({ messageId }) => messageId)).toEqual([1, 2]);
  await expect.poll(() => client.got).toEqual(['full/a 1', 'full/a 2']);
  expect(hub.received('connect')).toHaveLength(1);
  expect(broker.clients.bridges()).toMatchObject([{ received: 2, dropped: 0 }]);
});

test('at the limit on retained names, an incoming message is stored without the flag', async () => {
  const { storage } = (await new World().host()).node;
  const hub = await openHub();
  const { broker, port } = await startOn(
    storage,
    { bridges: [bridgeTo(hub.address, 'in')] },
    { meta: new MemoryMeta() },
  );
  await (await openClient(port)).client.publishAsync('old', 'x', { qos: 1, retain: true });
  const count = vi.spyOn(RetainedMessages.prototype, 'count', 'get').mockReturnValue(Number.POSITIVE_INFINITY);
  onTestFinished(() => count.mockRestore());
  const client = await openClient(port, 'a');
  await expect.poll(() => hub.received('subscribe')).toHaveLength(1);
  hub.send({ cmd: 'publish', topic: 'a', payload: 'x', qos: 1, messageId: 1, retain: true });
  await expect.poll(() => client.packets).toMatchObject([{ topic: 'a', retain: false }]);
  expect(broker.clients.bridges()[0].lastError.message).toContain('without its retain flag');
});

test('a $bridge/ session can be deleted unless a configured bridge uses it', async () => {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const bridges = [bridgeTo(`127.0.0.1:${await freePort()}`, 'out')];
  const { broker: running } = await startOn(storage, { bridges }, { meta });
  expect(await running.clients.deleteSession('$bridge/mqtt/hub')).toBe(false);
  expect(await running.clients.sessions({ most: 9, search: '' })).toMatchObject([{ isBridge: true }]);
  await running.close();
  const { broker } = await startOn(storage, {}, { meta });
  await expect.poll(() => broker.clients.bridges()).toMatchObject([{ state: 'removed' }]);
  expect(await broker.clients.deleteSession('$bridge/mqtt/hub')).toBe(true);
  expect(await broker.clients.sessions({ most: 9, search: '' })).toEqual([]);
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
  await expect
    .poll(async () => (await meta.list({ prefix: '' })).entries.map(({ key }) => key))
    .toEqual(['mappings/1']);
  await expect.poll(() => last.clients.bridges()).toEqual([]);
  expect(await sessionsOf(last)).toEqual([]);
});
