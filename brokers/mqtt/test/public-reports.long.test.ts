/** Regression tests for bugs in other brokers and their clients, by GitHub issue number. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Storage, systemClock } from '@robustmq/core';
import { beforeEach, describe, expect, test } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';
import { connectBytes, publishBytes, subscribeBytes, Wire } from './wire.ts';

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 3600 } };
const WILL = { topic: 'a/state', payload: 'will', qos: 1 };
const EXPIRES_IN_A_MINUTE = { properties: { messageExpiryInterval: 60 } };
const RETAIN = { retain: true };

let storage: Storage;
let port: number;
let publisher: Peer;
let clockOffsetMs: number;

beforeEach(async () => {
  clockOffsetMs = 0;
  const clock = Object.assign(Object.create(systemClock), { wall: () => systemClock.wall() + clockOffsetMs });
  ({ storage } = await openNode());
  ({ port } = await startOn(storage, {}, { clock }));
  publisher = await connect('publisher');
  return () => storage.close();
});

const connect = (id, options?) => Peer.connect(port, id, options);

async function subscriber(filter, { id = 'subscriber', qos = 1, ...options } = {}) {
  const peer = await connect(id, options);
  expect(await peer.subscribe(filter, { qos })).toEqual([qos]);
  return peer;
}

/** Asserts that exactly `payloads` arrive before a final marker message on `topic`. */
async function expectOnly(peer, topic, payloads) {
  expect(await peer.take(payloads.length)).toEqual(payloads);
  await publisher.publish(topic, 'end');
  expect(await peer.take(1)).toEqual(['end']);
}

describe('a client that disconnects', () => {
  const state = (payload) => ({ cmd: 'publish', topic: WILL.topic, payload, qos: 0, retain: true });

  beforeEach(() => {
    // as with a real disk, the connection ends before the first packet has been processed
    const internalTopic = storage.internalTopic.bind(storage);
    storage.internalTopic = (name) => sleep(50).then(() => internalTopic(name));
  });

  test('wialon/gmqtt#59: right after its messages and a DISCONNECT loses none, and has no will published', async () => {
    const watcher = await subscriber('a/#');
    (await connect('device', { will: WILL })).end(state('on'), state('off'), { cmd: 'disconnect' });
    await expectOnly(watcher, WILL.topic, ['on', 'off']);
  });

  test('before its CONNACK still has its packets processed (section 3.1.4)', async () => {
    const watcher = await subscriber('a/#');
    new Peer(port).end(
      { cmd: 'connect', protocolVersion: 5, clientId: 'device', will: WILL, ...PERSISTENT_SESSION },
      state('on'),
    );
    await expectOnly(watcher, WILL.topic, ['on', 'will']);
  });

  test('eclipse-mosquitto/mosquitto#26: together with many others has its will published', async () => {
    const watcher = await subscriber('a/#');
    const devices = await Promise.all(Array.from({ length: 50 }, (_, i) => connect(`d${i}`, { will: WILL })));
    for (const device of devices) device.drop();
    await expectOnly(watcher, WILL.topic, Array(50).fill('will'));
  });
});

describe('a takeover', () => {
  test.each([
    ['eclipse-mosquitto/mosquitto#1946, clean', { version: 4 }],
    ['eclipse-mosquitto/mosquitto#3509, kept', PERSISTENT_SESSION],
  ])('%s: publishes the will before the messages of the new connection', async (_, options) => {
    const watcher = await subscriber('a/#');
    await connect('device', { ...options, will: WILL });
    await (await connect('device', options)).publish(WILL.topic, 'on');
    await expectOnly(watcher, WILL.topic, ['will', 'on']);
  });

  test('eclipse-mosquitto/mosquitto#1650: redelivers messages sent to the half-open connection', async () => {
    const old = await subscriber('a/b', PERSISTENT_SESSION);
    await publisher.publish('a/b', 'unanswered');
    await old.next();
    await expectOnly(await connect('subscriber', PERSISTENT_SESSION), 'a/b', ['unanswered']);
  });
});

describe('a client that reconnects', () => {
  test.each([
    ['eclipse-mosquitto/mosquitto#898, kept', { version: 4, clean: false }],
    ['eclipse-mosquitto/mosquitto#1752, delayed will', { will: { ...WILL, properties: { willDelayInterval: 10 } } }],
  ])('%s: still gets messages the twelfth time', async (_, options) => {
    for (let round = 0; round < 12; round++) {
      const peer = await subscriber('a/#', { ...options, qos: 2 });
      await publisher.publish('a/b', `${round}`, { qos: 2 });
      expect(await peer.take(1)).toEqual([`${round}`]);
      peer.send({ cmd: 'pubcomp', messageId: (await peer.next()).messageId });
      await peer.leave();
    }
  });

  test('eclipse-mosquitto/mosquitto#3202: gets what it missed, though it subscribes again', async () => {
    await (await subscriber('a/b', { ...PERSISTENT_SESSION, qos: 2 })).leave();
    await publisher.publish('a/b', 'missed', { qos: 2 });
    const peer = await connect('subscriber', PERSISTENT_SESSION);
    peer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'a/b', qos: 2 }] });
    await expectOnly(peer, 'a/b', ['missed']);
  });

  test('and sends its outstanding PUBREC does not get the message again [MQTT-4.3.3-6]', async () => {
    const old = await subscriber('a/b', { ...PERSISTENT_SESSION, qos: 2 });
    for (const payload of ['first', 'second']) await publisher.publish('a/b', payload, { qos: 2 });
    await old.next();
    const { messageId } = await old.next();
    const peer = await connect('subscriber', {
      ...PERSISTENT_SESSION,
      properties: { ...PERSISTENT_SESSION.properties, receiveMaximum: 1 },
    });
    peer.send({ cmd: 'pubrec', messageId });
    await expectOnly(peer, 'a/b', ['first']);
  });
});

describe('expiry', () => {
  test.each([
    ['clean', {}],
    ['kept', PERSISTENT_SESSION],
  ])('of the will of a %s session counts from its publication (section 3.1.3.2.4)', async (_, options) => {
    const watcher = await subscriber('a/#');
    const device = await connect('device', { ...options, will: { ...WILL, ...EXPIRES_IN_A_MINUTE } });
    clockOffsetMs = 120_000;
    device.drop();
    expect(await watcher.take(1)).toEqual(['will']);
  });

  test('eclipse-mosquitto/mosquitto#2609: removes all messages queued for a client', async () => {
    await (await subscriber('a/b', PERSISTENT_SESSION)).leave();
    for (let i = 0; i < 30; i++) await publisher.publish('a/b', 'old', EXPIRES_IN_A_MINUTE);
    clockOffsetMs = 120_000;
    await expectOnly(await connect('subscriber', PERSISTENT_SESSION), 'a/b', []);
  });

  test.each([
    ['emqx/emqx#14462', 1],
    ['rmqtt/rmqtt#513', 2],
  ])('%s: does not cancel a QoS %i delivery that has begun [MQTT-3.3.2-5, 4.3.3-7]', async (_, qos) => {
    const old = await subscriber('a/b', { ...PERSISTENT_SESSION, qos });
    await publisher.publish('a/b', 'begun', { qos, ...EXPIRES_IN_A_MINUTE });
    const { messageId } = await old.next();
    clockOffsetMs = 120_000;
    expect(await (await connect('subscriber', PERSISTENT_SESSION)).next()).toMatchObject({
      cmd: 'publish',
      dup: true,
      messageId,
    });
  });

  test('hivemq/hivemq-community-edition#784: of a retained message counts down', async () => {
    await publisher.publish('a/b', 'x', { ...RETAIN, ...EXPIRES_IN_A_MINUTE });
    clockOffsetMs = 20_000;
    expect((await (await subscriber('a/b')).next()).properties.messageExpiryInterval).toBeLessThanOrEqual(40);
  });

  test('nanomq/nanomq#525: removes a retained message', async () => {
    await publisher.publish('a/1', 'old', { ...RETAIN, ...EXPIRES_IN_A_MINUTE });
    await publisher.publish('a/2', 'lasting', RETAIN);
    clockOffsetMs = 120_000;
    await expectOnly(await subscriber('a/+'), 'a/1', ['lasting']);
  });
});

describe('retained messages', () => {
  test.each([
    ['nats-io/nats-server#4919', '#', ['a/b/c']],
    ['redboltz/async_mqtt#442', 'a/+/b/#', ['a/x/b/c', 'a/y/b/c']],
    ['rabbitmq/rabbitmq-mqtt#154', '/examples/+', ['/examples/test1']],
    ['emqx/emqx#3727', 'long/+', [`long/${'x'.repeat(5000)}`]],
  ])('%s: are found by %s', async (_, filter, names) => {
    for (const name of names) await publisher.publish(name, name, RETAIN);
    expect((await (await subscriber(filter)).take(names.length)).toSorted()).toEqual(names);
  });

  test('emqx/emqx#1614: are sent again for a repeated subscription', async () => {
    await publisher.publish('a/b', 'x', RETAIN);
    for (let round = 0; round < 2; round++) {
      const peer = await subscriber('a/b', PERSISTENT_SESSION);
      expect(await peer.take(1)).toEqual(['x']);
      await peer.leave();
    }
  });
});

describe('filters', () => {
  test('nats-io/nats-server#3924: # does not match names with $', async () => {
    const peer = await subscriber('#');
    await publisher.publish('$own/a', 'hidden');
    await expectOnly(peer, 'a/b', []);
  });

  test('dotnet/MQTTnet#1612: one filter may be a prefix of another', async () => {
    const peer = await subscriber('house/+/room');
    await peer.subscribe('house/+/room/+');
    for (const name of ['house/1/room', 'house/1/room/bed']) await expectOnly(peer, name, []);
  });

  test('emqx/emqx#881: shared filters may have empty levels; $queue is refused instead of silently matching nothing', async () => {
    const peer = await subscriber('$share/g//observations/');
    await expectOnly(peer, '/observations/', []);
    expect(await peer.subscribe('$queue/a')).toEqual([0x8f]);
  });

  test.each([
    ['emqx/emqx#5063, clean', {}],
    ['emqx/emqx#3243, kept', PERSISTENT_SESSION],
  ])('%s: a member that has left its shared group is assigned no messages', async (_, options) => {
    const staying = await subscriber('$share/g/a/+', options);
    await (await subscriber('$share/g/a/+', { ...options, id: 'leaving' })).leave();
    for (const payload of '1234') await publisher.publish('a/b', payload);
    await expectOnly(staying, 'a/b', [...'1234']);
  });
});

describe('topic aliases', () => {
  test.each([
    ['emqx/emqx#18797: are not sent unless the client allows them', {}, {}],
    ['emqx/emqx#3614: leave other properties alone', { topicAliasMaximum: 5 }, { topicAlias: 1 }],
    [
      'do not make a packet exceed the maximum size [MQTT-3.1.2-24]',
      { topicAliasMaximum: 5, maximumPacketSize: 64 },
      {},
    ],
  ])('%s', async (_, properties, alias) => {
    const peer = await subscriber('a/b', { properties });
    await publisher.publish('a/b', 'x'.repeat(50), { properties: { contentType: 't', topicAlias: 7 } });
    expect((await peer.next()).properties).toEqual({ contentType: 't', ...alias });
  });
});

describe('repeated packets', () => {
  test.each([
    ['eclipse-mosquitto/mosquitto#3602', true],
    ['eclipse-paho/paho.mqtt.java#85', false],
  ])('%s: each PUBLISH of QoS 2 with DUP %s is answered, one is delivered', async (_, dup) => {
    const [peer, device] = [await subscriber('a/b'), await connect('device')];
    for (let i = 0; i < 4; i++) {
      device.send({ cmd: 'publish', topic: 'a/b', payload: 'once', qos: 2, messageId: 9, dup });
      expect(await device.next()).toMatchObject({ cmd: 'pubrec', messageId: 9 });
    }
    await expectOnly(peer, 'a/b', ['once']);
  });

  test('eclipse-paho/paho.mqtt.c#52: in MQTT 3.1 a PUBREL, SUBSCRIBE or UNSUBSCRIBE may have DUP', async () => {
    const wire = new Wire(port);
    for (const [packet, answer] of [
      [connectBytes(3, 'old'), 0x20],
      [publishBytes(3, 'a/b', 'x', 2), 0x50],
      [Buffer.of(0x6a, 2, 0, 1), 0x70],
      [subscribeBytes(3, 'c', 0).fill(0x8a, 0, 1), 0x90],
      [Buffer.of(0xaa, 5, 0, 1, 0, 1, 0x63), 0xb0],
    ]) {
      wire.send(packet);
      expect((await wire.next())[0]).toBe(answer);
    }
  });
});
