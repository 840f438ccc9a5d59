/** Each workload does a fixed amount of work, can be repeated, and throws if a result is wrong. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { EventEmitter, on } from 'node:events';
import { Socket } from 'node:net';
import { encodeBatch } from '@robustmq/core';
import amqplib, { type ConfirmChannel } from 'amqplib';
import mqtt, { type MqttClient } from 'mqtt';
import { Request } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { commitOffset, committedOffset } from '../../../test/support/group-wire.ts';
import type { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { messagesOf, RemotingWire } from '../../../test/support/remoting-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { each } from '../resource-count/job.ts';
import { retryUntilCoordinatorReady, runOnConnections } from '../resource-count/kafka.ts';

/** `count` is the size of the case. It only serves to check results. */
export type Workload = (ports: Ports, count: number) => Promise<unknown>;

export const TOPIC = 'work';
export const GROUP = 'readers';
export const QUEUE = 'jobs';
export const OLDEST_KEY = 'oldest';
/** One for each run of a workload on a node. */
export const SLEEPERS = 3;
const MESSAGES = 100;
const REQUESTS = 20;

let wakeUps = 0;

export const kafkaMessages: Workload = (ports) =>
  runOnConnections(
    ports,
    MESSAGES,
    async (wire) => {
      const body = randomUUID();
      const { records } = await wire.fetch(TOPIC, 0, await produceAsNewProducer(wire, body), 1000);
      assert(Buffer.from(records).includes(body));
    },
    1,
  );

export const kafkaCommits: Workload = (ports) =>
  runOnConnections(
    ports,
    MESSAGES,
    async (wire, offset) => {
      await commit(wire, 'workers', offset);
      assert.deepEqual(await committedOffset(wire, 'workers', { topic: TOPIC, partition: 0 }), { error: 0, offset });
    },
    1,
  );

export const newTopics: Workload = (ports) =>
  runOnConnections(ports, REQUESTS, async (wire) => assert.equal(await wire.createTopic(randomUUID(), 1), 0), 1);

export const mqttMessages: Workload = (ports) =>
  withMqtt(ports, 'worker', async (client, next) => {
    await client.subscribeAsync('device/worker/+', { qos: 1 });
    await repeat(MESSAGES, async (body) => {
      await client.publishAsync('device/worker/0', body, { qos: 1 });
      // QoS 1 may repeat earlier messages after kill -9
      while ((await next()) !== body);
    });
  });

export const delayedMessage: Workload = (ports) =>
  withMqtt(ports, 'worker', async (client, next) => {
    const body = randomUUID();
    await client.subscribeAsync('due', { qos: 1 });
    await client.publishAsync('$delayed/1/due', body, { qos: 1 });
    while ((await next()) !== body);
  });

/** Each run wakes another one of the case's sleeping devices. */
export const returningDevice: Workload = (ports) => {
  const name = `sleeper-${wakeUps++ % SLEEPERS}`;
  return withMqtt(ports, name, async (_client, next) =>
    assert.deepEqual([await next(), await next()], ['first', 'last']),
  );
};

export const amqpMessages: Workload = (ports) =>
  withAmqp(ports, async (channel) => {
    await channel.assertQueue('worker');
    await channel.purgeQueue('worker');
    await channel.bindQueue('worker', 'amq.topic', 'tenant.worker.*');
    await repeat(MESSAGES, (body) => publishAndGet(channel, 'worker', body));
  });

export const temporaryQueues: Workload = (ports) =>
  withAmqp(ports, (channel) =>
    repeat(MESSAGES, async (name) => {
      await channel.assertQueue(name, { exclusive: true });
      await channel.bindQueue(name, 'amq.topic', `tenant.${name}.*`);
      await publishAndGet(channel, name, name);
      await channel.deleteQueue(name);
    }),
  );

export const declaration: Workload = (ports, count) =>
  withAmqp(ports, async (channel) => assert.equal((await channel.assertQueue(QUEUE)).messageCount, count));

export const overview: Workload = (ports, count) =>
  repeat(REQUESTS, async () =>
    assert.equal((await (await get(ports, 'overview')).json()).queue_totals.messages, count),
  );

export const queuePage: Workload = (ports) =>
  repeat(REQUESTS, async () =>
    assert.equal((await (await get(ports, 'queues?page=1&page_size=1')).json()).items.length, 1),
  );

export const rocketMessages: Workload = (ports) =>
  withRemoting(ports, async (wire) => {
    const queue = { consumerGroup: 'pullers', topic: TOPIC, queueId: 0 };
    let queueOffset = Number((await wire.must(Request.GET_MAX_OFFSET, queue)).extFields?.offset);
    await repeat(MESSAGES, async (body) => {
      await wire.send(TOPIC, body);
      const pull = { ...queue, queueOffset, maxMsgNums: 1, sysFlag: 4, subscription: '*' };
      assert.deepEqual(messagesOf((await wire.must(Request.PULL_MESSAGE, pull)).body), [{ offset: queueOffset, body }]);
      await wire.must(Request.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: ++queueOffset });
    });
  });

export const offsetQueries: Workload = (ports) =>
  withRemoting(ports, (wire) =>
    repeat(10 * MESSAGES, async () => {
      const answer = await wire.must(Request.QUERY_CONSUMER_OFFSET, { consumerGroup: GROUP, topic: TOPIC, queueId: 0 });
      assert.equal(answer.extFields?.offset, '1');
    }),
  );

export const keyLookup: Workload = (ports) =>
  withRemoting(ports, async (wire) => {
    const { body } = await wire.must(Request.QUERY_MESSAGE, { topic: TOPIC, key: OLDEST_KEY, maxNum: 32 });
    assert.deepEqual(
      messagesOf(body).map(({ offset }) => offset),
      [0],
    );
  });

/** @returns the record's offset */
export async function produceAsNewProducer(wire: KafkaWire, body: string): Promise<number> {
  const producer = { ...(await wire.initProducerId()), sequence: 0 };
  const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from(body) }], { producer });
  const { error, offset } = await wire.produce(TOPIC, 0, batch);
  assert.deepEqual([producer.error, error], [0, 0]);
  return offset;
}

export async function commit(wire: KafkaWire, group: string, offset: number): Promise<void> {
  const member = { group, generation: -1, memberId: '' };
  assert.equal(
    await retryUntilCoordinatorReady(() => commitOffset(wire, member, { topic: TOPIC, partition: 0 }, offset)),
    0,
  );
}

/** Connects with a persistent session. `next` returns the payload of the next message. */
export async function withMqtt(
  ports: Ports,
  clientId: string,
  work: (client: MqttClient, next: () => Promise<string>) => Promise<unknown>,
): Promise<void> {
  const client = mqtt.connect(`mqtt://127.0.0.1:${ports.mqtt}`, {
    clientId,
    clean: false,
    reconnectPeriod: 0,
    keepalive: 0,
  });
  if (client.stream instanceof Socket) client.stream.setNoDelay();
  const inbox = new EventEmitter();
  const messages = on(inbox, 'message');
  client.on('message', (_topic, payload) => inbox.emit('message', payload));
  await new Promise((resolve, reject) => client.once('connect', resolve).on('error', reject));
  await work(client, async () => String((await messages.next()).value));
  await client.endAsync();
}

export async function withAmqp(ports: Ports, work: (channel: ConfirmChannel) => Promise<unknown>): Promise<void> {
  const connection = await amqplib.connect(`amqp://127.0.0.1:${ports.amqp}?heartbeat=0`, { noDelay: true });
  const channel = await connection.createConfirmChannel();
  // errors surface as rejections of pending calls
  for (const one of [channel, connection]) one.on('error', () => {});
  await work(channel);
  for (const one of [channel, connection]) await one.close();
}

export async function withRemoting(ports: Ports, work: (wire: RemotingWire) => Promise<unknown>): Promise<void> {
  const wire = new RemotingWire(ports.remoting);
  await work(wire).finally(() => wire.close());
}

function repeat(times: number, work: (uniqueText: string) => Promise<unknown>): Promise<void> {
  return each(times, () => work(randomUUID()), 1);
}

async function publishAndGet(channel: ConfirmChannel, queue: string, body: string): Promise<void> {
  channel.publish('amq.topic', `tenant.${queue}.created`, Buffer.from(body), { persistent: true });
  await channel.waitForConfirms();
  const message = await channel.get(queue, { noAck: true });
  assert.equal(message && String(message.content), body);
}

function get({ admin }: Ports, path: string): Promise<Response> {
  return fetch(`http://127.0.0.1:${admin}/api/${path}`);
}
