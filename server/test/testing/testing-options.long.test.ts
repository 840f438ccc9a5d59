import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import amqp from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import { connectAsync } from 'mqtt';
import { expect, test, vi } from 'vitest';
import { startBroker } from '../../src/testing.ts';
import { EXAMPLE, ROOT, StompClient } from '../protocols/stomp/stomp-client.ts';

const pem = (name) => join(ROOT, `test/support/certificates/${name}.pem`);
const kafkaOf = ({ kafka }, more = {}) =>
  new Kafka({ ...kafka, logLevel: logLevel.NOTHING, connectionTimeout: 30_000, ...more });
const valuesOf = async (broker, ...args) => (await broker.records(...args)).map(({ value }) => value);

test('logins, TLS and plug-ins work, also after a reset, and a broker stays down until it is told', async () => {
  const tls = { certificate: pem('server'), key: pem('server-key') };
  const [username, password, ca] = ['admin', 'a-password-for-tests', readFileSync(pem('authority'))];
  const secure = { listeners: [{ tls }] };
  await using broker = await startBroker({
    settings: {
      access: { anonymous: 'refused', adminPassword: password },
      admin: { tls },
      brokers: { kafka: secure, mqtt: secure, amqp: secure, rocketmq: {}, stomp: { use: EXAMPLE, port: 0 } },
    },
  });
  expect(broker.schemaRegistry.url).toMatch(/^https:/);
  await broker.reset();
  await expect(connectAsync(broker.mqtt.url, { ca }, false)).rejects.toThrow('Connection refused');
  const device = await connectAsync(broker.mqtt.url, { ca, username, password });
  await device.publishAsync('doors/front', 'mqtt', { qos: 1 });
  const connection = await amqp.connect(broker.amqp.url.replace('//', `//${username}:${password}@`), { ca });
  await enqueue(connection, 'orders');
  const producer = kafkaOf(broker, {
    ssl: { ca },
    sasl: { mechanism: 'scram-sha-256', username, password },
  }).producer();
  await producer.connect();
  await producer.send({ topic: 'orders', messages: [{ value: 'kafka' }] });
  await Promise.all([device.endAsync(), connection.close(), producer.disconnect()]);

  await Promise.all([broker.down(), broker.down()]);
  await expect(amqp.connect(broker.amqp.url)).rejects.toThrow('ECONNREFUSED');
  await expect(broker.records('orders')).rejects.toThrow('the broker is down');
  await Promise.all([broker.up(), broker.up()]);

  const { port } = broker.listeners.find(({ protocol }) => protocol === 'stomp');
  await (await new StompClient(port).login({ login: username, passcode: password })).send('orders', 'stomp');
  expect(await valuesOf(broker, 'orders')).toEqual(['orders', 'kafka', 'stomp']);
  expect(await valuesOf(broker, 'mqtt')).toEqual(['mqtt']);
});

test('records finds any queue, and a reset clears the state of every protocol', async () => {
  await using broker = await startBroker({ topics: { orders: { shards: 3 } } });
  const http = (path, method = 'GET', body = undefined) =>
    fetch(broker.schemaRegistry.url + path, {
      method,
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json' },
    });
  await http('/api/vhosts/shop', 'PUT', {});
  const [connection, shop] = [await amqp.connect(broker.amqp.url), await amqp.connect(`${broker.amqp.url}/shop`)];
  for (const [name, options] of [
    ['jobs:high'],
    ['größe/1'],
    ['amqp-x'],
    ['__groups.x'],
    ['q'.repeat(255)],
    ['', { exclusive: true }],
  ]) {
    const queue = await enqueue(connection, name, options);
    expect(await valuesOf(broker, queue)).toEqual([queue]);
  }
  await enqueue(shop, 'orders');
  expect(await valuesOf(broker, 'orders', { vhost: 'shop' })).toEqual(['orders']);
  const device = await connectAsync(broker.mqtt.url, { clientId: 'door', clean: false });
  await device.subscribeAsync('commands', { qos: 1 });
  await device.publishAsync('doors/front', 'old', { qos: 1, retain: true });
  expect((await http('/subjects/s/versions', 'POST', { schema: '"string"' })).ok).toBe(true);
  const kafka = kafkaOf(broker);
  const [admin, survivor, fresh] = [
    kafka.admin(),
    kafka.producer({ idempotent: true }),
    kafka.producer({ idempotent: true }),
  ];
  const send = (producer, value, partition) => producer.send({ topic: 'orders', messages: [{ value, partition }] });
  await survivor.connect();
  await send(survivor, 'old', 0);
  await admin.setOffsets({ groupId: 'g', topic: 'orders', partitions: [{ partition: 0, offset: '1' }] });
  expect((await admin.listGroups()).groups).toHaveLength(1);
  await Promise.all([connection.close(), shop.close(), device.endAsync(), admin.disconnect()]);

  await broker.reset();

  expect((await admin.listTopics()).filter((name) => !name.startsWith('__'))).toEqual(['orders']);
  expect((await admin.listGroups()).groups).toEqual([]);
  for (const path of ['/subjects', '/api/queues']) expect(await (await http(path)).json()).toEqual([]);
  await fresh.connect();
  await send(fresh, 'fresh', 2);
  await send(survivor, 'survivor', 2);
  expect(await valuesOf(broker, 'orders')).toEqual(['fresh', 'survivor']);
  const again = await connectAsync(broker.mqtt.url, { clientId: 'door', clean: false });
  expect(again.connackPacket.sessionPresent).toBe(false);
  const first = new Promise((resolve) => again.once('message', (_, payload) => resolve(`${payload}`)));
  await again.subscribeAsync('doors/#');
  await again.publishAsync('doors/front', 'new');
  expect(await first).toBe('new');
  await Promise.all([again.endAsync(), ...[admin, survivor, fresh].map((client) => client.disconnect())]);
});

test('on Windows the error says to use WSL', async () => {
  using _ = vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  await expect(startBroker()).rejects.toThrow('WSL');
});

/** Declares a queue, and sends it its own name. */
async function enqueue(connection, name, options = {}) {
  const channel = await connection.createConfirmChannel();
  const { queue } = await channel.assertQueue(name, options);
  channel.sendToQueue(queue, Buffer.from(queue));
  await channel.waitForConfirms();
  return queue;
}

test('reset() leaves an empty broker on a shared key-value store', async () => {
  const engines = { shared: { use: join(ROOT, 'server/test/support/shared-key-value-engine.ts') } };
  await using broker = await startBroker({ settings: { engines }, topics: { orders: { engine: 'shared' } } });
  for (const value of ['first', 'second', 'third']) {
    if (value === 'third') await broker.down();
    if (value !== 'first') await broker.reset();
    const producer = kafkaOf(broker).producer({ idempotent: true });
    await producer.connect();
    await producer.send({ topic: 'orders', messages: [{ value }] });
    await producer.disconnect();
    expect(await broker.records('orders')).toMatchObject([{ offset: 0, value }]);
  }
});
