import { encodeBatch, type StorageAdapter } from '@robustmq/core';
import mqtt, { type IClientOptions, type IPublishPacket, type MqttClient } from 'mqtt';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { FakeStorage } from '../../common/test/fake-storage.ts';
import { startOn } from './start-broker.ts';

const clients: MqttClient[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.endAsync(true);
});

async function connect(url: string, options: IClientOptions): Promise<MqttClient> {
  const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, ...options });
  clients.push(client);
  return client;
}

/** Collects incoming messages. `count` resolves when that many have arrived. */
function inbox(client: MqttClient): { packets: IPublishPacket[]; count(wanted: number): Promise<IPublishPacket[]> } {
  const packets: IPublishPacket[] = [];
  let wake: () => void = () => {};
  client.on('message', (_topic, _payload, packet) => {
    packets.push(packet);
    wake();
  });
  const count = async (wanted: number): Promise<IPublishPacket[]> => {
    while (packets.length < wanted)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    return packets;
  };
  return { packets, count };
}

async function openRealStorage(): Promise<StorageAdapter> {
  const node = await openNode();
  onTestFinished(() => node.close());
  return node.storage;
}

const storages: [string, () => Promise<StorageAdapter>][] = [
  ['a fake storage', async () => new FakeStorage()],
  ['the storage layer', openRealStorage],
];

describe.each(storages)('a topic gets more shards, on %s', (_name, open) => {
  test('existing subscribers miss nothing on the new shards, whoever writes to them', async () => {
    const { url, storage } = await startOn(await open());
    const topic = await storage.createTopic('orders');
    const got = inbox(await connect(url, { clientId: 'before' }).then((client) => subscribed(client, 'orders')));
    await (await connect(url, {})).publishAsync('orders', 'first', { qos: 1 });
    const grown = await storage.alterTopic('orders', { shards: 8 });
    // simulates another writer, such as a Kafka producer
    const batch = encodeBatch([{ timestamp: 1, key: Buffer.from('orders'), value: Buffer.from('at once') }]);
    await storage.shard(grown, 5).append([batch]);
    const publisher = await connect(url, { protocolVersion: 5 });
    for (let i = 0; i < 20; i++) {
      const userProperties = { 'robust.key': `key ${i}` };
      await publisher.publishAsync('orders', `${i}`, { qos: 1, properties: { userProperties } });
    }
    const payloads = (await got.count(22)).map(({ payload }) => payload.toString());
    expect(payloads.toSorted()).toEqual(
      ['first', 'at once', ...Array.from({ length: 20 }, (_, i) => `${i}`)].toSorted(),
    );
    const ends = await Promise.all(storage.shards(grown).map(async (shard) => (await shard.offsets()).committed));
    expect(ends.filter((end) => end > 0).length).toBeGreaterThan(4); // the publisher uses the new shards
    expect(grown.id).toBe(topic.id);
  });
});

async function subscribed(client: MqttClient, filter: string): Promise<MqttClient> {
  await client.subscribeAsync(filter, { qos: 1 });
  return client;
}

test('the name of an internal topic is an ordinary MQTT name, and does not map to that topic', async () => {
  const { url, storage } = await startOn(await openRealStorage());
  const internal = await storage.internalTopic('__groups');
  const subscriber = await connect(url, {});
  const got = inbox(subscriber);
  await subscribed(subscriber, '__groups');
  await subscriber.publishAsync('__groups', 'x', { qos: 1 });
  expect((await got.count(1)).map(({ topic }) => topic)).toEqual(['__groups']);
  const ends = await Promise.all(storage.shards(internal).map(async (shard) => (await shard.offsets()).committed));
  expect(ends.every((end) => end === 0)).toBe(true);
});

test('a message without a key is refused by a compacted topic, without failing other messages', async () => {
  const { url, storage } = await startOn(await openRealStorage());
  await storage.createTopic('state', { overrides: { cleanup: 'compact' } });
  const client = await connect(url, { protocolVersion: 5 });
  const userProperties = { 'robust.key.null': '' };
  const results = await Promise.allSettled([
    client.publishAsync('state', 'a', { qos: 1 }),
    client.publishAsync('state', 'b', { qos: 1, properties: { userProperties } }),
    client.publishAsync('state', 'c', { qos: 1 }),
  ]);
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
});

describe.each(storages)('on %s', (_name, open) => {
  describe.each([4, 5] as const)('the mqtt client, protocol version %i', (protocolVersion) => {
    test('publishes at QoS 0 and 1 and receives both through wildcards, at the lower QoS', async () => {
      const { url } = await startOn(await open());
      const subscriber = await connect(url, { protocolVersion });
      const got = inbox(subscriber);
      await subscriber.subscribeAsync({ 'sensors/+/temperature': { qos: 1 }, 'low/#': { qos: 0 } });
      const publisher = await connect(url, { protocolVersion });
      await publisher.publishAsync('sensors/kitchen/temperature', '21.5', { qos: 1 });
      await publisher.publishAsync('sensors/kitchen/temperature', '21.6', { qos: 0 });
      await publisher.publishAsync('low/x', '1', { qos: 1 });
      await publisher.publishAsync('nobody/listens', '1', { qos: 1 });
      const packets = await got.count(3);
      expect(packets.map(({ topic, payload, qos }) => [topic, String(payload), qos])).toEqual([
        ['sensors/kitchen/temperature', '21.5', 1],
        ['sensors/kitchen/temperature', '21.6', 0],
        ['low/x', '1', 0],
      ]);
    });

    test('gets all messages of concurrent publishers, in each publisher’s order', async () => {
      const { url } = await startOn(await open(), { mappings: [{ match: 'crowd/#', topic: 'crowd', shards: 4 }] });
      const subscriber = await connect(url, { protocolVersion });
      const got = inbox(subscriber);
      await subscriber.subscribeAsync('crowd/#', { qos: 1 });
      const publishers = await Promise.all(Array.from({ length: 8 }, () => connect(url, { protocolVersion })));
      await Promise.all(
        publishers.flatMap((publisher, publisherIndex) =>
          Array.from({ length: 200 }, (_, at) =>
            publisher.publishAsync(`crowd/${publisherIndex}`, `${at}`, { qos: 1 }),
          ),
        ),
      );
      const packets = await got.count(1600);
      for (let publisherIndex = 0; publisherIndex < 8; publisherIndex++)
        expect(
          packets.filter(({ topic }) => topic === `crowd/${publisherIndex}`).map(({ payload }) => Number(payload)),
        ).toEqual(Array.from({ length: 200 }, (_, at) => at));
    });

    test('stops getting what it has unsubscribed from', async () => {
      const { url } = await startOn(await open());
      const client = await connect(url, { protocolVersion });
      const got = inbox(client);
      await client.subscribeAsync(['a', 'b'], { qos: 1 });
      await client.publishAsync('a', '1', { qos: 1 });
      await got.count(1);
      await client.unsubscribeAsync('a');
      await client.publishAsync('a', '2', { qos: 1 });
      await client.publishAsync('b', '3', { qos: 1 });
      expect((await got.count(2)).map(({ payload }) => String(payload))).toEqual(['1', '3']);
    });

    test('carries a payload close to the maximum packet size, and an empty payload', async () => {
      const { url } = await startOn(await open());
      const client = await connect(url, { protocolVersion });
      const got = inbox(client);
      await client.subscribeAsync('big', { qos: 1 });
      const payload = Buffer.alloc(990_000, 'x');
      await client.publishAsync('big', payload, { qos: 1 });
      await client.publishAsync('big', '', { qos: 1 });
      const [large, empty] = await got.count(2);
      expect(Buffer.compare(Buffer.from(large?.payload ?? ''), payload)).toBe(0);
      expect(empty?.payload.length).toBe(0);
    });

    test('the will of a client that is taken over reaches others', async () => {
      const { url } = await startOn(await open());
      const watcher = await connect(url, { protocolVersion });
      const got = inbox(watcher);
      await watcher.subscribeAsync('wills/#', { qos: 1 });
      const will = { topic: 'wills/a', payload: Buffer.from('bye'), qos: 1 as const, retain: false };
      await connect(url, { protocolVersion, clientId: 'same', will });
      await connect(url, { protocolVersion, clientId: 'same' });
      const [packet] = await got.count(1);
      expect(String(packet?.payload)).toBe('bye');
    });

    test('reads records written through Kafka, addressed by topic name, or by key if a mapping says so', async () => {
      const storage = await open();
      const { url } = await startOn(storage, {
        mappings: [{ match: 'devices/+/state', topic: 'devices', template: 'devices/{key}/state' }],
      });
      const orders = await storage.createTopic('orders');
      const client = await connect(url, { protocolVersion });
      const got = inbox(client);
      await client.subscribeAsync('#', { qos: 1 });
      // this topic is created after the subscription, so it is read from the beginning
      const devices = await storage.createTopic('devices');
      const record = (key: string | null, value: string | null): Uint8Array =>
        encodeBatch(
          [
            {
              timestamp: 1,
              key: key === null ? null : Buffer.from(key),
              value: value === null ? null : Buffer.from(value),
            },
          ],
          { codec: 'gzip' },
        );
      await storage.shard(devices, 0).append([record('d7', 'on')]);
      expect((await got.count(1)).map(({ topic }) => topic)).toEqual(['devices/d7/state']);
      await storage.shard(orders, 0).append([record(null, '{}')]);
      const packets = await got.count(2);
      expect(packets.map(({ topic, payload, qos }) => [topic, String(payload), qos])).toEqual([
        ['devices/d7/state', 'on', 1],
        ['orders', '{}', 1],
      ]);
    });
  });

  test('MQTT 5 properties arrive as they were sent', async () => {
    const { url } = await startOn(await open());
    const client = await connect(url, { protocolVersion: 5 });
    const got = inbox(client);
    await client.subscribeAsync('request', { qos: 1, properties: { subscriptionIdentifier: 321 } });
    const properties = {
      payloadFormatIndicator: true,
      messageExpiryInterval: 100,
      responseTopic: 'reply',
      correlationData: Buffer.of(0, 255),
      contentType: 'text/plain',
      userProperties: { a: ['1', '2'], b: 'ü' },
    };
    await client.publishAsync('request', 'x', { qos: 1, properties });
    const [packet] = await got.count(1);
    expect({ ...packet?.properties, userProperties: { ...packet?.properties?.userProperties } }).toEqual({
      ...properties,
      subscriptionIdentifier: 321,
    });
  });

  test('[MQTT-3.8.3-3] a no-local subscription does not receive the client’s own messages', async () => {
    const { url } = await startOn(await open());
    const client = await connect(url, { protocolVersion: 5 });
    const other = await connect(url, { protocolVersion: 5 });
    const got = inbox(client);
    await client.subscribeAsync('room', { qos: 1, nl: true });
    await client.publishAsync('room', 'mine', { qos: 1 });
    await other.publishAsync('room', 'theirs', { qos: 1 });
    expect((await got.count(1)).map(({ payload }) => String(payload))).toEqual(['theirs']);
  });
});
