import { once } from 'node:events';
import { connect } from 'node:net';
import { VirtualClock } from '@robustmq/core/internal/testing';
import mqtt from 'mqtt';
import mqttPacket from 'mqtt-packet';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Peer } from './peer.ts';
import { expectWillsInOrder, SESSION_VARIANTS } from './quick-reconnects.ts';
import { startBroker, startOn } from './start-broker.ts';

afterEach(closeWorlds);

const SMALL_WINDOW_SESSION = { clean: false, properties: { sessionExpiryInterval: 600, receiveMaximum: 2 } };
const TOPIC_NAMES = Array.from({ length: 12 }, (_, at) => `r/${at}`);

async function startNode(settings = {}) {
  return startOn((await new World().host()).node.storage, settings);
}

async function retainNames(port) {
  const publisher = await Peer.connect(port, 'office');
  for (const name of TOPIC_NAMES) await publisher.publish(name, name, { retain: true });
  return publisher;
}

test.each(SESSION_VARIANTS)(
  'the will of %s is published once, before the next connection publishes',
  async (_, session) => {
    await expectWillsInOrder([(await startNode()).port], session);
  },
);

test('a SUBSCRIBE takes effect after the QoS 0 message that its client sent before it', async () => {
  const device = await Peer.connect((await startNode()).port, 'device');
  await device.publish('command', 'reboot', { retain: true });
  await device.publish('command', '', { qos: 0, retain: true });
  await device.subscribe('command');
  await device.publish('command', 'next', { qos: 0 });
  expect(await device.take(1)).toEqual(['next']);
});

test('all retained messages are delivered, ahead of live ones of the same names', async () => {
  const { port } = await startNode({ maxQueuedMessages: 2 });
  const publisher = await retainNames(port);
  const reader = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
  await reader.subscribe('r/#');
  for (const name of TOPIC_NAMES) await publisher.publish(name, 'live');
  const got = await reader.take(2 * TOPIC_NAMES.length);
  expect(got.slice(0, TOPIC_NAMES.length).sort()).toEqual([...TOPIC_NAMES].sort());
  expect(got.slice(TOPIC_NAMES.length)).toEqual(TOPIC_NAMES.map(() => 'live'));
});

test.each([2, 1000])(
  'a persistent session gets the rest of its retained messages once (queue of %i)',
  async (maxQueuedMessages) => {
    const { port } = await startNode({ maxQueuedMessages });
    await retainNames(port);
    const first = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
    await first.subscribe('r/#');
    await first.next();
    first.drop();
    const second = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
    expect((await second.atLeast(TOPIC_NAMES.length)).sort()).toEqual([...TOPIC_NAMES].sort());
    await second.leave();
    expect(await (await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION)).payloads()).toEqual([]);
  },
);

test.each([
  [1, 2, 1],
  [2, 1000, 1],
  [1, 1000, 300_000],
])(
  'acknowledged retained messages are not redelivered (QoS %i, queue of %i, %i bytes)',
  async (qos, maxQueuedMessages, bytes) => {
    const { port } = await startNode({ maxQueuedMessages });
    const publisher = await Peer.connect(port, 'office');
    const names = [...TOPIC_NAMES, 'r', 'r/é', 'r/😀', 'r/\uffee', 's/1', 's/2', 's/3'].reverse();
    for (const name of names) await publisher.publish(name, name.padEnd(bytes), { qos, retain: true });
    let reader = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
    reader.send({ cmd: 'subscribe', messageId: 1, subscriptions: ['r/#', 's/#'].map((topic) => ({ topic, qos })) });
    const got = [];
    while (got.length + 3 < names.length) {
      got.push(...(await reader.take(3)));
      await reader.leave();
      reader = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
    }
    got.push(...(await reader.atLeast(names.length - got.length)));
    expect(got.map((text) => text.trimEnd()).sort()).toEqual(names.sort());
  },
);

test.each(SESSION_VARIANTS)(
  'the will of %s on a bridge state topic reaches subscribers of $SYS',
  async (_, session) => {
    const { port } = await startNode();
    const topic = '$SYS/broker/connection/edge/state';
    const watcher = await Peer.connect(port, 'watcher');
    await watcher.subscribe(topic);
    (await Peer.connect(port, 'edge', { ...session, will: { topic, payload: '0', qos: 1, retain: true } })).drop();
    expect(await watcher.take(1)).toEqual(['0']);
  },
);

test('a subscription made during a backlog gets no older messages after a reconnect', async () => {
  const { port } = await startNode();
  const publisher = await Peer.connect(port, 'office');
  const first = await Peer.connect(port, 'device', SMALL_WINDOW_SESSION);
  await first.subscribe('a/news');
  await first.leave();
  for (const name of TOPIC_NAMES)
    for (const kind of ['news', 'commands']) await publisher.publish(`a/${kind}`, `${kind} ${name}`);
  const second = await Peer.connect(port, 'device', SMALL_WINDOW_SESSION);
  await second.next();
  await second.next();
  expect(await second.subscribe('a/commands')).toEqual([1]);
  second.drop();
  await publisher.publish('a/commands', 'new');
  const third = await Peer.connect(port, 'device', SMALL_WINDOW_SESSION);
  expect(await third.take(TOPIC_NAMES.length + 1)).toEqual([...TOPIC_NAMES.map((name) => `news ${name}`), 'new']);
});

test.each([
  ['65,535 bytes in one level', 'x'.repeat(65_535)],
  ['256 levels', `${'a/'.repeat(255)}a`],
  ['spaces and emoji', ' Küche 😀'],
])('a name with %s is stored and retained', async (_, name) => {
  const client = await Peer.connect((await startNode()).port, 'c', SMALL_WINDOW_SESSION);
  await client.publish(name, 'value', { retain: true });
  expect(await client.subscribe(name)).toEqual([1]);
  expect(await client.take(1)).toEqual(['value']);
});

test('each packet is a WebSocket message of its own', async () => {
  const { port } = await startBroker({ listeners: [{ host: '127.0.0.1', port: 0, webSocket: true }] });
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, 'mqtt');
  const client = await mqtt.connectAsync(socket.url, { reconnectPeriod: 0, createWebsocket: () => socket });
  onTestFinished(() => client.endAsync(true));
  await client.subscribeAsync('a');
  const count = { packets: 0, messages: 0 };
  client.on('packetreceive', () => count.packets++);
  socket.on('message', () => count.messages++);
  for (const bytes of [1, 1, 1, 200_000, 1]) client.publish('a', Buffer.alloc(bytes), { qos: 1 });
  await expect.poll(() => count, { timeout: 10_000 }).toEqual({ packets: 10, messages: 10 });
});

test('the pings of a client are read while a large message waits for its slow link', async () => {
  const clock = new VirtualClock();
  const { port, metric, storage } = await startBroker({}, { clock });
  await storage.createTopic('firmware', { overrides: { maxMessageBytes: 8_388_608 } });
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  onTestFinished(() => void socket.destroy());
  const send = (packet) => socket.write(mqttPacket.generate(packet));
  send({ cmd: 'connect', clientId: 'slow', keepalive: 2 });
  await once(socket, 'data');
  send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'firmware', qos: 0 }] });
  await once(socket, 'data');
  socket.pause();
  const publisher = await Peer.connect(port, 'office');
  for (let at = 0; at < 2; at++) await publisher.publish('firmware', Buffer.alloc(8_000_000));
  await expect.poll(() => metric('robust_mqtt_queued_bytes'), { timeout: 10_000 }).toBeGreaterThan(2_000_000);
  for (let second = 0; second < 5; second++) {
    const before = metric('robust_mqtt_packets_received_total');
    send({ cmd: 'pingreq' });
    await expect.poll(() => metric('robust_mqtt_packets_received_total'), { timeout: 10_000 }).toBe(before + 1);
    await clock.advance(1000);
  }
});

test('a forbidden message of an MQTT 3 client is acknowledged, dropped and counted', async () => {
  const { port, metric } = await startBroker({}, { authorize: (_, __, { name }) => name !== 'forbidden' });
  const device = await Peer.connect(port, 'device', { version: 4 });
  for (const qos of [0, 1, 2]) await device.publish('forbidden', 'x', { qos });
  expect(await device.subscribe('allowed')).toEqual([1]);
  expect(metric('robust_mqtt_messages_denied_total')).toBe(3);
});
