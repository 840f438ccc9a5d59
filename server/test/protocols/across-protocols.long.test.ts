/**
 * Checks that delay, expiry and dead letters work between every pair of protocols. To add a protocol, add an entry to
 * `SENDERS` and one to `READERS`.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import mqtt from 'mqtt';
import { Producer } from 'rocketmq-client-nodejs';
import { afterAll, test, vi } from 'vitest';
import { committedOf, mirrorOn } from '../../../core/test/mirror/source-log.ts';
import { RocketGrpc } from '../../../test/faults/crash/rocketmq-grpc.ts';
import { command, configIn, portOf, urlOf } from '../support/node-fixture.ts';

const POLL_OPTIONS = { timeout: 30_000, interval: 20 };
const DELAY_MS = 1000;
const TTL_MS = 1000;
const folder = await mkdtemp(join(tmpdir(), 'robust-across-'));
const node = await startNode(
  await configIn(folder, [
    'later.topic=later',
    'brokers.amqp.port=0',
    'brokers.rocketmq.port=0',
    'brokers.rocketmq.remoting.port=0',
    'brokers.kafka.groupInitialRebalanceDelayMs=0',
  ]),
  { logger: silentLogger },
);
const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING });
const cleanups = [];

interface Sender {
  plain(topic: string, value: string): Promise<unknown>;
  /** Sends a message that is delayed by `DELAY_MS`. */
  delayed(topic: string, value: string): Promise<unknown>;
  /** Sends a message that expires after `TTL_MS`. */
  expiring(topic: string, value: string): Promise<unknown>;
}

interface Reader {
  /** Registers the reader, so that messages sent from now on are kept for it. */
  prepare?(topic: string): Promise<unknown>;
  /** Rejects each message for which `take` returns false, and accepts the others. */
  read(topic: string, take: (value: string) => boolean): Promise<unknown>;
  /** The expected value of `robust.dead.kind`. */
  readonly kind: string;
  /** The reader's own dead letter topic, which overrides the topic's setting. */
  deadLetterTopic?(topic: string): string;
  readonly showsExpired?: true;
}

const SENDERS: Record<string, () => Promise<Sender>> = {
  async MQTT() {
    const client = await connect();
    const send = (topic, value, properties = {}) => client.publishAsync(topic, value, { qos: 1, properties });
    return {
      plain: send,
      delayed: (topic, value) => send(`$delayed/${DELAY_MS / 1000}/${topic}`, value),
      expiring: (topic, value) => send(topic, value, { messageExpiryInterval: TTL_MS / 1000 }),
    };
  },
  async Kafka() {
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    cleanups.push(() => producer.disconnect());
    const send = (topic, value, headers = {}) => producer.send({ topic, messages: [{ value, headers }] });
    return {
      plain: send,
      delayed: (topic, value) => send('later', value, { 'robust.to': topic, 'robust.delay': `${DELAY_MS}` }),
      expiring: (topic, value) => send(topic, value, { 'robust.ttl': `${TTL_MS}` }),
    };
  },
  async AMQP() {
    const channel = await openChannel();
    await channel.assertExchange('delayed', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
    const send = async (topic, value, options = {}, exchange = '') => {
      await channel.assertQueue(topic);
      await channel.bindQueue(topic, 'delayed', topic);
      channel.publish(exchange, topic, Buffer.from(value), options);
      await channel.waitForConfirms();
    };
    return {
      plain: send,
      delayed: (topic, value) => send(topic, value, { headers: { 'x-delay': DELAY_MS } }, 'delayed'),
      expiring: (topic, value) => send(topic, value, { expiration: TTL_MS }),
    };
  },
  async RocketMQ() {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const producer = new Producer({
      endpoints: `127.0.0.1:${portOf(node, 'rocketmq')}`,
      namespace: '',
      requestTimeout: POLL_OPTIONS.timeout,
      logger,
    });
    await producer.startup();
    cleanups.push(() => producer.shutdown());
    const send = (topic, value, options = {}) => producer.send({ topic, body: Buffer.from(value), ...options });
    return {
      plain: send,
      delayed: (topic, value) => send(topic, value, { delay: DELAY_MS }),
      expiring: (topic, value) => send(topic, value, { properties: new Map([['robust.ttl', `${TTL_MS}`]]) }),
    };
  },
  'Admin HTTP': async () => ({
    plain: (topic, value) => post(`topics/${topic}/records`, { records: [{ value }] }),
    delayed: (topic, value) => post(`topics/${topic}/later`, { delay: `${DELAY_MS}`, records: [{ value }] }),
    expiring: (topic, value) =>
      post(`topics/${topic}/records`, { records: [{ value, headers: [{ key: 'robust.ttl', value: `${TTL_MS}` }] }] }),
  }),
};

const READERS: Record<string, Reader> = {
  MQTT: {
    kind: 'subscription',
    async prepare(topic) {
      const client = await connect(persistentSession(topic));
      await client.subscribeAsync(`$share/g/${topic}`, { qos: 1 });
      await client.endAsync();
    },
    read: (topic, take) =>
      connect({
        ...persistentSession(topic),
        customHandleAcks: (_topic, payload, _packet, answer) => answer(take(`${payload}`) ? 0 : 0x99),
      }),
  },
  Kafka: {
    kind: 'group',
    showsExpired: true,
    async read(topic, take) {
      const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
      cleanups.push(() => consumer.disconnect());
      await consumer.subscribe({ topic, fromBeginning: true });
      await consumer.run({
        autoCommit: false,
        async eachMessage({ partition, message: { offset, value } }) {
          if (!take(`${value}`))
            await consumer.commitOffsets([{ topic, partition, offset, metadata: 'robust.reject' }]);
        },
      });
    },
  },
  AMQP: {
    kind: 'amqp',
    prepare: async (topic) => (await openChannel()).assertQueue(topic),
    async read(topic, take) {
      const channel = await openChannel();
      await channel.consume(topic, (message) =>
        take(`${message.content}`) ? channel.ack(message) : channel.reject(message, false),
      );
    },
  },
  // RocketMQ clients give up on a message only after all retries
  RocketMQ: {
    kind: 'queue',
    deadLetterTopic: (topic) => `.DLQ.${topic}`,
    async read(topic, take) {
      const grpc = new RocketGrpc(portOf(node, 'rocketmq'), topic);
      repeatUntilEnd(
        async () => {
          for (const got of await grpc.receive(topic, 60)) await grpc[take(got.body) ? 'ack' : 'reject'](topic, got);
        },
        () => grpc.close(),
      );
    },
  },
  'a queue': {
    kind: 'queue',
    prepare: (topic) => post(`queues/${topic}/receive`, { topic }),
    async read(topic, take) {
      repeatUntilEnd(async () => {
        for (const { value, receipt } of (await post(`queues/${topic}/receive`, { topic, waitMs: 200 })).messages)
          await post(`queues/${topic}/settle`, { receipts: [receipt], outcome: take(value) ? 'accept' : 'reject' });
      });
    },
  },
};

afterAll(async () => {
  await Promise.all(cleanups.map((close) => close()));
  await node.stop();
  await rm(folder, { recursive: true, force: true });
});

const pairs = Object.keys(SENDERS).flatMap((from) => Object.keys(READERS).map((to) => [from, to]));

// the tests mostly wait, so run them all at once
vi.setConfig({ maxConcurrency: pairs.length });

test.concurrent.for(pairs)('expiry, dead letter and delay: sent by %s, read by %s', async ([from, to], { expect }) => {
  const reader = READERS[to];
  const topic = `${from}-${to}`.replaceAll(' ', '_');
  const got: { value: string; at: number }[] = [];
  const arrivals = (wanted) => got.filter(({ value }) => value === wanted);
  const dead = reader.deadLetterTopic?.(topic) ?? `${topic}.dead`;
  const deadLetters = async () => JSON.parse((await cli(`dead ls ${dead} --json`)).out).letters;
  await cli(`topic create ${topic} --dead-letter-topic ${topic}.dead`);
  const sender = await SENDERS[from]();
  await reader.prepare?.(topic);
  await sender.expiring(topic, 'expired');
  await sleep(TTL_MS + 50);
  await sender.plain(topic, 'poison');
  await reader.read(topic, (value) => {
    got.push({ value, at: Date.now() });
    return value !== 'poison';
  });

  await expect.poll(deadLetters, POLL_OPTIONS).toHaveLength(1);
  const [{ id, history }] = await deadLetters();
  expect(history).toMatchObject({ topic, offset: 1, kind: reader.kind, reason: 'rejected' });
  expect(JSON.parse((await cli(`dead show ${dead} ${id} --json`)).out).record.value).toBe('poison');

  const sentAt = Date.now();
  await sender.delayed(topic, 'delayed');
  await expect.poll(() => arrivals('delayed'), POLL_OPTIONS).toHaveLength(1);
  expect(arrivals('delayed')[0].at, 'the delayed message must not arrive early').toBeGreaterThanOrEqual(
    sentAt + DELAY_MS,
  );
  expect(got.map(({ value }) => value)).toEqual([...(reader.showsExpired ? ['expired'] : []), 'poison', 'delayed']);
});

test.for(Object.keys(SENDERS))('a mirror refuses %s until it is promoted', async (from, { expect }) => {
  const { topic, shard, promote } = await mirrorOn(node.storage, `mirror-${from.replace(' ', '_')}`);
  // these two clients show only the error's code
  const reason = { Kafka: /policy/, MQTT: /Topic Name invalid/ }[from] ?? /read-only mirror of the source old/;
  for (const kind of ['plain', 'delayed'])
    await expect((await SENDERS[from]())[kind](topic.name, 'refused')).rejects.toThrow(reason);
  await promote();
  await (await SENDERS[from]()).plain(topic.name, 'stored');
  expect(await committedOf(shard)).toBe('0:stored');
});

test('a dead letter for a mirror waits until it is promoted', async ({ expect }) => {
  const { shard, promote } = await mirrorOn(node.storage, 'mirror-dead');
  await cli('topic create failing --dead-letter-topic mirror-dead');
  await READERS['a queue'].prepare('failing');
  await post('topics/failing/records', { records: [{ value: 'poison' }] });
  await READERS['a queue'].read('failing', () => false);
  await expect.poll(() => node.metrics.text(), POLL_OPTIONS).toMatch(/^robust_dead_letter_failures_total\S* [1-9]/m);
  await promote();
  await expect.poll(() => committedOf(shard), POLL_OPTIONS).toBe('0:poison');
});

test('a Kafka transaction that includes a mirror still ends', async ({ expect }) => {
  const { shard } = await mirrorOn(node.storage, 'mirror-txn');
  const other = node.storage.shard(await node.storage.createTopic('beside', { overrides: { shards: 1 } }), 0);
  const producer = kafka.producer({ transactionalId: 'tx', maxInFlightRequests: 1 });
  await producer.connect();
  cleanups.push(() => producer.disconnect());
  const refused = await producer.transaction();
  await expect(refused.send({ topic: 'mirror-txn', messages: [{ value: 'a' }] })).rejects.toThrow(/policy/);
  await refused.abort();
  const next = await producer.transaction();
  await next.send({ topic: 'beside', messages: [{ value: 'b' }] });
  await next.commit();
  await expect.poll(() => committedOf(other), POLL_OPTIONS).toBe('0:b');
  expect((await shard.offsets()).committed).toBe(0);
});

/** Repeats `work` until the tests end. */
function repeatUntilEnd(work, close = () => {}) {
  let isOver = false;
  const working = (async () => {
    while (!isOver) await work();
  })();
  cleanups.push(() => {
    isOver = true;
    return working.finally(close);
  });
}

function persistentSession(clientId) {
  return { clientId, clean: false, properties: { sessionExpiryInterval: 600 } };
}

async function connect(options = {}) {
  const url = `mqtt://127.0.0.1:${portOf(node, 'mqtt')}`;
  const client = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options });
  cleanups.push(() => client.endAsync(true));
  return client;
}

async function openChannel() {
  const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
  cleanups.push(() => connection.close());
  // the call that closed the channel gets the error too
  return (await connection.createConfirmChannel()).on('error', () => {});
}

function cli(line) {
  return command(line.split(' '), { node });
}

async function post(path, body) {
  const headers = { 'content-type': 'application/json' };
  const answer = await fetch(`${urlOf(node)}/api/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
  return answer.json();
}
