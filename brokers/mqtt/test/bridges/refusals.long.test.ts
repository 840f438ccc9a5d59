import { recordsAt } from '@robustmq/broker-common/internal/log';
import { RobustError, StorageError, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { DEFAULT_MESSAGE_BYTES } from '../../../../core/src/settings/policy.ts';
import { mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { numbered } from '../../../../test/support/bridge-site.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { checkBridges } from '../../src/bridges/check-settings.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

afterEach(closeWorlds);

const DEAD = '.bridge-dead.hub';
const refusing = (answer) => ({ onPublish: (text) => (text.startsWith('bad') ? answer : 0) });

/** The bridge's checks, one each second, and its shortest restart delay take 10 ms. `skip` moves its time forward. */
async function open(script, own = {}, direction = 'out') {
  const { storage } = (await new World().host({ defaults: { maxMessageBytes: DEFAULT_MESSAGE_BYTES } })).node;
  const hub = await openHub(script);
  let skippedMs = 0;
  const clock = {
    ...systemClock,
    monotonic: () => systemClock.monotonic() + skippedMs,
    timer: (ms, run) => systemClock.timer(ms >= 750 && ms <= 1000 ? 10 : ms, run),
  };
  const bridges = [{ ...bridgeTo(hub.address, direction), maxRestartDelayMs: 20, keepAliveMs: 65_535_000, ...own }];
  const settings = { bridges, publishRetryMs: 0, mappings: [{ match: 'full/#', topic: 'full' }] };
  const { broker, port, metric } = await startOn(storage, settings, { meta: new MemoryMeta(), clock });
  const info = () => broker.clients.bridges()[0];
  await expect.poll(info).toMatchObject({ state: 'connected' });
  const letters = async () => {
    if (storage.topic(DEAD) === undefined) return [];
    const shard = storage.shard(storage.topic(DEAD), 0);
    const offsets = numbered((await shard.offsets()).committed).map(Number);
    const found = [];
    for await (const some of recordsAt(shard, offsets, { clock, gone() {} })) found.push(...some);
    return found.map(({ value }) => `${Buffer.from(value)}`);
  };
  const client = await openClient(port);
  const retain = (name, text, qos = 1) => client.client.publishAsync(name, text, { qos, retain: true });
  return { broker, storage, hub, port, info, metric, letters, client, retain, skip: (ms) => (skippedMs += ms) };
}

test.each([
  [0x99, 'mqttv50'],
  [0x95, 'mqttv50'],
])('messages refused with %s over %s become dead letters, and the rest flows', async (answer, protocolVersion) => {
  const { hub, client, letters, info } = await open(refusing(answer), { protocolVersion });
  for (const n of numbered(300)) await Promise.all([client.publish('no', `bad${n}`), client.publish('yes', n)]);
  await expect.poll(() => [...new Set(hub.accepted)]).toEqual(numbered(300));
  await expect
    .poll(async () => (await letters()).sort())
    .toEqual(
      numbered(300)
        .map((n) => `bad${n}`)
        .sort(),
    );
  await expect.poll(info).toMatchObject({ lag: 0, dropped: 300, deadLetters: 300 });
  expect(hub.received('connect').length).toBeLessThan(100);
});

test.each([
  ['close', 'mqttv50'],
  ['close', 'mqttv311'],
  [0x80, 'mqttv50'],
  [0x90, 'mqttv50'],
  [0x97, 'mqttv50'],
])('a name refused with %s over %s is held, and the rest flows', async (answer, protocolVersion) => {
  let isForbidden = true;
  const onPublish = (text) => (isForbidden && text.startsWith('bad') ? answer : 0);
  const { hub, client, letters, info } = await open({ onPublish }, { protocolVersion, maxRestartDelayMs: 1000 });
  for (const n of numbered(300)) await Promise.all([client.publish('no', `bad${n}`), client.publish('yes', n)]);
  await expect.poll(() => [...new Set(hub.accepted)]).toEqual(numbered(300));
  await expect.poll(info).toMatchObject({ held: 300 });
  expect(hub.received('connect').length).toBeLessThan(100);
  isForbidden = false;
  await expect.poll(info).toMatchObject({ lag: 0 });
  expect(hub.accepted.filter((text) => text.startsWith('bad'))).toEqual(numbered(300).map((n) => `bad${n}`));
  expect(await letters()).toEqual([]);
});

test.each([1_000_000, 300])('a dead letter releases its QoS 2 id if later packets may have %i bytes', async (bytes) => {
  let connections = 0;
  const connack = () => ({ properties: { maximumPacketSize: connections++ === 0 ? 1_000_000 : bytes } });
  const topics = bridgeTo('', 'out').topics.map((rule) => ({ ...rule, qos: 2 }));
  const { hub, client, letters } = await open(
    { ...refusing('close'), connack, hasQos2: true },
    { topics, dropRefusedAfterMs: 1000 },
  );
  // the first PUBREL is lost with its connection
  hub.packets.push = (packet) => {
    if (packet.cmd === 'pubrel' && hub.received('pubrel').length === 0) hub.socket.destroy();
    return Array.prototype.push.call(hub.packets, packet);
  };
  const text = 'bad'.padEnd(400);
  await client.publish('no', text, 2);
  await expect.poll(() => hub.received('publish')).not.toEqual([]);
  await expect.poll(() => client.publish('yes', 'fine').then(letters)).toEqual([text]);
  const [{ messageId }] = hub.received('publish');
  await expect.poll(() => hub.received('pubrel')).toMatchObject([{ messageId }, { messageId }]);
});

test('a bridge whose messages are all held is stalled, until one of another name passes', async () => {
  const { hub, client, info, metric } = await open(refusing(0x97));
  await client.publish('no', Array(256).fill('bad'));
  await expect.poll(info).toMatchObject({ isStalled: true, held: 256, dropped: 0 });
  expect([metric('robust_mqtt_bridge_stalled'), metric('robust_mqtt_bridge_connected')]).toEqual([1, 0]);
  await client.publish('yes', 'fine');
  await expect.poll(() => hub.accepted).toEqual(['fine']);
});

test('a message that gets no answer is sent again on a new connection', async () => {
  let count = 0;
  const { client, info, skip } = await open({ onPublish: () => (count++ === 0 ? 'ignore' : 0) });
  await client.publish('a', 'x');
  await expect.poll(() => count).toBe(1);
  await expect.poll(info).toMatchObject({ isStalled: true });
  await client.close();
  skip(121_000);
  await expect.poll(info).toMatchObject({ isStalled: false, sent: 1, dropped: 0 });
});

test('a refused message stays in the log until its dead letter is stored', async () => {
  const { storage, client, info, letters } = await open(refusing(0x99));
  const create = vi.spyOn(storage, 'createTopic');
  await client.publish('yes', 'fine');
  create.mockRejectedValue(new StorageError('DISK_FULL', 'the disk is full'));
  await client.publish('no', 'bad');
  await expect.poll(info).toMatchObject({
    isStalled: true,
    lag: 1,
    dropped: 0,
    lastError: { message: expect.stringMatching(/disk is full/) },
  });
  create.mockRestore();
  await expect.poll(info).toMatchObject({ isStalled: false, lag: 0, dropped: 1 });
  expect(await letters()).toEqual(['bad']);
  expect(storage.topic(DEAD).settings.retention).toEqual((await storage.createTopic('plain')).settings.retention);
});

test('a refused message waits while the limit on shards prevents its dead letter', async () => {
  const { storage, hub, client, info, letters } = await open(refusing(0x99), { mqttOnly: true }, 'both');
  await storage.ensureTopic('orders');
  await client.publish('yes', 'fine');
  const cause = new RobustError('TOO_MANY_SHARDS', 'storage.maxShards is reached');
  const create = vi
    .spyOn(storage, 'createTopic')
    .mockRejectedValue(new StorageError('TOPIC_INVALID', 'too many shards', { cause }));
  await client.publish('no', 'bad');
  hub.send({ cmd: 'publish', topic: 'orders', payload: 'excluded', qos: 1, messageId: 1 });
  await expect.poll(() => create.mock.calls.length).toBeGreaterThan(5);
  expect(hub.received('puback')).toEqual([]);
  create.mockRestore();
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  await expect.poll(info).toMatchObject({ lag: 0, dropped: 2 });
  expect((await letters()).sort()).toEqual(['bad', 'excluded']);
});

test('refused messages of QoS 0 are counted while too many dead letters are being written', async () => {
  const { storage, hub, info, letters } = await open({}, { mqttOnly: true }, 'in');
  await storage.ensureTopic('orders');
  const create = vi.spyOn(storage, 'createTopic').mockRejectedValue(new StorageError('DISK_FULL', 'the disk is full'));
  for (const _ of numbered(40)) hub.send({ cmd: 'publish', topic: 'orders', payload: Buffer.alloc(1 << 19), qos: 0 });
  await expect.poll(info).toMatchObject({ dropped: 40 });
  create.mockRestore();
  await expect.poll(async () => (await letters()).length).toBe(32);
});

test('an incoming name whose queue stays full holds the others back for a minute only', async () => {
  const { storage, hub, info, letters, skip } = await open({}, {}, 'in');
  for (const shard of storage.shards(await storage.ensureTopic('full')))
    vi.spyOn(shard, 'append').mockRejectedValue(new StorageError('QUEUE_FULL', 'the queue is full'));
  const send = (messageId, topic) => hub.send({ cmd: 'publish', topic, payload: topic, qos: 1, messageId });
  send(1, 'full/a');
  await expect.poll(info).toMatchObject({ isStalled: true, lastError: { message: expect.stringMatching(/is full/) } });
  send(2, 'full/b');
  send(3, 'other');
  skip(60_000);
  await expect.poll(() => hub.received('puback')).toHaveLength(3);
  expect(await letters()).toEqual(['full/a', 'full/b']);
  await expect.poll(info).toMatchObject({ isStalled: false, received: 1 });
});

test('an incoming message above the default size limit of its topic is kept whole as a dead letter', async () => {
  const { hub, letters } = await open({}, {}, 'in');
  hub.send({ cmd: 'publish', topic: 'a', payload: 'x'.repeat(10_000_000), qos: 1, messageId: 1 });
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  expect((await letters()).map(({ length }) => length)).toEqual([10_000_000]);
});

test('an incoming message for a mirror becomes a dead letter at once', async () => {
  const { storage, hub, letters } = await open({}, {}, 'in');
  await mirrorOn(storage, 'full');
  hub.send({ cmd: 'publish', topic: 'full/a', payload: 'refused', qos: 1, messageId: 1 });
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  expect(await letters()).toEqual(['refused']);
});

test('a retained message that is refused at first does not replace a later one', async () => {
  let refusals = 3;
  const { hub, retain, info } = await open({ onPublish: (text) => (text === 'old' && refusals-- > 0 ? 0x97 : 0) });
  await retain('a', 'old');
  await retain('a', 'new');
  await expect.poll(() => hub.accepted).toContain('new');
  await expect.poll(info).toMatchObject({ lag: 0 });
  expect(hub.accepted[0]).toBe('old');
  expect(hub.received('publish').at(-1)).toMatchObject({ payload: Buffer.from('new'), retain: true });
});

test.each([0x99, 'close'])(
  'each connection resends the retained messages, and one refused with %s is kept once',
  async (answer) => {
    const { hub, client, retain, letters, info } = await open(refusing(answer), { dropRefusedAfterMs: 1000 });
    await retain('a', 'bad');
    await retain('b', 'value', 0);
    await expect.poll(() => client.publish('c', 'x').then(letters)).toEqual(['bad']);
    await expect.poll(() => hub.accepted).toContain('value');
    await expect.poll(info).toMatchObject({ state: 'connected', lag: 0 });
    hub.socket.destroy();
    hub.accepted.length = 0;
    await expect.poll(() => hub.accepted).toContain('value');
    await client.publish('c', 'last');
    await expect.poll(() => hub.accepted).toContain('last');
    expect(await letters()).toEqual(['bad']);
  },
);

test('the restart delay does not grow while the bridge holds many forbidden names in a row', async () => {
  const { hub, client } = await open(refusing('close'), { maxRestartDelayMs: 3_600_000 });
  await Promise.all(numbered(12).map((n) => client.publish(`no/${n}`, 'bad')));
  await client.publish('yes', 'fine');
  await expect.poll(() => hub.accepted).toContain('fine');
});

test('an unreadable incoming message is acknowledged only when its dead letter is stored', async () => {
  const { storage, hub, info, letters } = await open({}, { protocolVersion: 'mqttv311' }, 'in');
  const create = vi.spyOn(storage, 'createTopic').mockRejectedValue(new StorageError('DISK_FULL', 'the disk is full'));
  const send = (messageId) =>
    hub.send({ cmd: 'publish', topic: 'a\0', payload: 'odd', qos: 1, retain: true, messageId });
  send(1);
  await expect.poll(info).toMatchObject({ isStalled: true, lastError: { message: expect.stringMatching(/is full/) } });
  expect(hub.received('puback')).toEqual([]);
  create.mockRestore();
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  send(2); // a retained message returns on each connection
  await expect.poll(() => hub.received('puback')).toHaveLength(2);
  expect(await letters()).toEqual(['odd']);
});

test('a bridge that asks for all topics with mqttOnly: false is refused', () => {
  const { topics } = bridgeTo('', 'both', ['#']);
  expect(() => checkBridges([{ name: 'hub', address: 'hub:1883', mqttOnly: false, topics }])).toThrow(
    "a wildcard reaches only MQTT's own topics",
  );
});
