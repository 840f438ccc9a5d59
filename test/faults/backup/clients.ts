/** A producer and a durable consumer for each protocol. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import amqplib from 'amqplib';
import kafkajs from 'kafkajs';
import mqttjs, { type MqttClient } from 'mqtt';
import { Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { CODES, messagesOf, RemotingWire } from '../../support/remoting-wire.ts';
import type { Clients } from './flow.ts';
import { LOGIN, MAX_BACKLOG, type Site } from './site.ts';

const PULL_STATUSES = { found: 0, none: 19, skipped: 20 };
const NO_OFFSET = 22;
/** Each `topic/partition/offset` that a Kafka producer was given, by any of the clusters. */
const assigned = new Set<string>();

export function kafkaOf({ brokers }: Site): kafkajs.Kafka {
  const sasl = { mechanism: 'scram-sha-256', ...LOGIN } as const;
  return new kafkajs.Kafka({ brokers, sasl, logLevel: 0, connectionTimeout: 30_000 });
}

/** Uses one more partition after each restore, so that some were restored empty. */
export const kafka: Clients = async ({ site, topic, restores, process, fail, onKill }) => {
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
  const producer = kafkaOf(site).producer({ idempotent: true, createPartitioner, retry: { retries: 5 } });
  const consumer = kafkaOf(site).consumer({ groupId: topic, retry: { restartOnFailure: async () => false } });
  for (const client of [producer, consumer]) onKill(() => client.disconnect());
  await Promise.all([producer.connect(), consumer.connect()]);
  consumer.on('consumer.crash', ({ payload }) => fail(payload.error));
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ autoCommitInterval: 1000, eachMessage: ({ message }) => process(`${message.value}`) });
  let sent = 0;
  return async (value) => {
    const partition = sent++ % (restores + 1);
    const [answer] = await producer.send({ topic, messages: [{ partition, value }] });
    const position = `${topic}/${partition}/${answer?.baseOffset}`;
    assert(!assigned.has(position), `${position} was assigned twice`);
    assigned.add(position);
  };
};

/** Declares its exchange, queue and binding only in the first cluster. */
export const amqp: Clients = async ({ site, topic, restores, process, fail, onKill }) => {
  const connection = await amqplib.connect({ hostname: '127.0.0.1', port: site.nodes.portsOf(2).amqp, ...LOGIN });
  connection.on('error', fail);
  onKill(() => connection.close());
  const channel = await connection.createConfirmChannel();
  channel.on('error', fail);
  if (restores === 0) {
    await channel.assertExchange('work', 'direct');
    await channel.assertQueue(topic);
    await channel.bindQueue(topic, 'work', topic);
  }
  const { messageCount } = await channel.checkQueue(topic);
  assert(messageCount < MAX_BACKLOG, `the queue claims to have ${messageCount} messages`);
  await channel.prefetch(10);
  await channel.consume(topic, (message) => {
    if (message === null) return fail('the consumer was cancelled');
    process(`${message.content}`)
      .then(() => channel.ack(message))
      .catch(fail);
  });
  return (value) => {
    channel.publish('work', topic, Buffer.from(value), { persistent: true });
    return channel.waitForConfirms();
  };
};

/** Returns before the connection is made, so that the caller misses no message of its persistent session. */
export function mqttClient(site: Site, clientId: string): { client: MqttClient; connected: Promise<unknown> } {
  const options = { ...LOGIN, clientId, clean: false, reconnectPeriod: 0, keepalive: 0 };
  const client = mqttjs.connect(`mqtt://127.0.0.1:${site.nodes.portsOf(3).mqtt}`, options);
  return { client, connected: new Promise((resolve, reject) => client.once('connect', resolve).on('error', reject)) };
}

/** Subscribes only in the first cluster. */
export function mqtt(filterPrefix = ''): Clients {
  return async ({ site, topic, restores, process, fail, onKill }) => {
    const [writer, reader] = [mqttClient(site, `${topic}-writer`), mqttClient(site, `${topic}-reader`)];
    reader.client.handleMessage = ({ payload }, done) => void process(`${payload}`).then(() => done());
    for (const { client } of [writer, reader]) {
      client.on('close', () => fail('an MQTT connection was closed'));
      onKill(() => client.endAsync(true));
    }
    await Promise.all([writer.connected, reader.connected]);
    if (restores === 0) await reader.client.subscribeAsync(`${filterPrefix}${topic}/#`, { qos: 1 });
    return (value) => writer.client.publishAsync(`${topic}/one`, value, { qos: 1 });
  };
}

export const rocketmqGrpc: Clients = async ({ site, topic, process, repeat, fail, onKill }) => {
  const broker = {
    endpoints: `127.0.0.1:${site.nodes.portsOf(2).rocketmq}`,
    sessionCredentials: { accessKey: `${LOGIN.username}:${LOGIN.password}`, accessSecret: 'unused' },
    namespace: '',
    requestTimeout: 60_000,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  };
  const producer = new Producer({ ...broker, topic, maxAttempts: 1 });
  const subscriptions = new Map([[topic, '*']]);
  const consumer = new SimpleConsumer({ ...broker, consumerGroup: topic, subscriptions, awaitDuration: 1000 });
  for (const client of [producer, consumer]) {
    await client.startup();
    onKill(() => client.shutdown());
  }
  repeat(async () => {
    for (const message of await consumer.receive(32, 60_000))
      process(`${message.body}`)
        .then(() => consumer.ack(message))
        .catch(fail);
  });
  return (value) => producer.send({ topic, body: Buffer.from(value) });
};

export const rocketmqRemoting: Clients = async ({ site, topic, process, repeat, onKill }) => {
  const wire = new RemotingWire(site.nodes.portsOf(3).remoting);
  onKill(() => wire.close());
  const queue = { AccessKey: LOGIN.username, SecurityToken: LOGIN.password, topic, queueId: 0 };
  const group = { ...queue, consumerGroup: topic };
  const stored = await wire.ask(CODES.queryOffset, group);
  if (![0, NO_OFFSET].includes(stored.code)) throw new Error(stored.remark);
  let queueOffset = Number(stored.extFields?.offset ?? 0);
  repeat(async () => {
    const { code, remark, extFields, body } = await wire.ask(CODES.pull, { ...group, queueOffset, maxMsgNums: 5 });
    if (!Object.values(PULL_STATUSES).includes(code)) throw new Error(`a pull was answered with ${code}: ${remark}`);
    if (code === PULL_STATUSES.none) return await sleep(500);
    for (const message of messagesOf(body)) await process(message.body);
    queueOffset = Number(extFields?.nextBeginOffset);
    await wire.must(CODES.commitOffset, { ...group, commitOffset: queueOffset });
  });
  const fields = { ...queue, producerGroup: topic, sysFlag: 0, flag: 0, properties: '' };
  return (value) => wire.must(CODES.send, { ...fields, bornTimestamp: Date.now() }, value);
};
