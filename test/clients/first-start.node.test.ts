/**
 * Runs the real command with a real client of each protocol. After a restart, the server must serve the stored data
 * without a new write.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Consumer, Producer } from '@platformatic/kafka';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { Producer as RocketProducer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ServerProcess } from '../support/server-process.ts';

const data = await mkdtemp(join(tmpdir(), 'robust-first-start-'));
let server: ServerProcess;

const kafka = () => ({ clientId: 'test', bootstrapBrokers: [`127.0.0.1:${server.ports.kafka}`], timeout: 60_000 });
const mqttClient = (options) =>
  mqtt.connect(`mqtt://127.0.0.1:${server.ports.mqtt}`, { reconnectPeriod: 0, ...options });
const amqpConnection = () => amqp.connect(`amqp://127.0.0.1:${server.ports.amqp}`);
const rocket = () => ({
  endpoints: `127.0.0.1:${server.ports.rocketmq}`,
  namespace: '',
  requestTimeout: 60_000,
  logger: { info() {}, warn() {}, error() {} },
});
const rocketConsumer = () =>
  new SimpleConsumer({ ...rocket(), consumerGroup: 'group', subscriptions: new Map([['events', '*']]) });

beforeAll(async () => {
  await start();
  await writeWithEachProtocol();
  expect(await server.stop(), server.log).toBe(0);
  await start();
}, 120_000);

afterAll(async () => {
  // not a kill: RocketMQ's client throws when a stream that it has abandoned is reset
  await server?.stop();
  await rm(data, { recursive: true });
});

test('a Kafka consumer reads the record', async () => {
  const consumer = new Consumer({ ...kafka(), groupId: 'group' });
  onTestFinished(() => consumer.close(true));
  const stream = await consumer.consume({ topics: ['orders'], mode: 'earliest', maxWaitTime: 100 });
  const { value: record } = await stream[Symbol.asyncIterator]().next();
  expect(`${record.value}`).toBe('by Kafka');
});

test('an MQTT subscriber gets the retained message', async () => {
  const client = mqttClient();
  onTestFinished(() => client.endAsync());
  const message = new Promise((resolve) => client.once('message', (topic, payload) => resolve(`${topic} ${payload}`)));
  await client.subscribeAsync('sensors/#', { qos: 1 });
  expect(await message).toBe('sensors/kitchen by MQTT');
});

test('an AMQP consumer gets the message of the durable queue', async () => {
  const connection = await amqpConnection();
  onTestFinished(() => connection.close());
  const channel = await connection.createChannel();
  const message = await new Promise((resolve, reject) => channel.consume('jobs', resolve).catch(reject));
  expect(`${message.content}`).toBe('by AMQP');
});

test('a RocketMQ consumer receives the message', async () => {
  const consumer = rocketConsumer();
  await consumer.startup();
  onTestFinished(() => consumer.shutdown());
  const next = async () => (await consumer.receive(1, 60_000))[0] ?? next();
  expect(`${(await next()).body}`).toBe('by RocketMQ');
});

function start() {
  server = new ServerProcess({
    data,
    amqp: true,
    rocketmq: true,
    sets: ['brokers.kafka.groupInitialRebalanceDelayMs=0'],
  });
  return server.ready();
}

async function writeWithEachProtocol() {
  const producer = new Producer({ ...kafka(), autocreateTopics: true });
  await producer.send({ messages: [{ topic: 'orders', value: Buffer.from('by Kafka') }] });
  await producer.close();

  const client = mqttClient();
  await client.publishAsync('sensors/kitchen', 'by MQTT', { qos: 1, retain: true });
  await client.endAsync();

  const connection = await amqpConnection();
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('jobs', { durable: true });
  channel.sendToQueue('jobs', Buffer.from('by AMQP'), { persistent: true });
  await channel.waitForConfirms();
  await connection.close();

  const sender = new RocketProducer({ ...rocket(), topic: 'events' });
  await sender.startup();
  await sender.send({ topic: 'events', body: Buffer.from('by RocketMQ') });
  await sender.shutdown();
}
