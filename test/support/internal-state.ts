/** State in all seven internal topics, under enough keys to reach many of their shards. */
import assert from 'node:assert/strict';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { connectKafka } from '../clients/access/kafka-client.ts';
import { CODES, RemotingWire } from './remoting-wire.ts';
import type { Ports } from './server-process.ts';
import { until } from './wait.ts';

const NAMES = Array.from({ length: 12 }, (_, i) => `name-${i}`);
const [GROUP, TRANSACTION] = [0, 1];
const QUEUE = { topic: 'orders', queueId: 0 };

export class InternalState {
  readonly #producerIds = new Map<string, unknown>();
  #delayedIds: string[] = [];

  async write(ports: Ports): Promise<void> {
    await admin(ports, 'POST', 'topics', { name: 'orders' });
    const records = NAMES.map((key) => ({ key, value: key }));
    // the groups' offsets must name records, or they would be in the gap that a restore leaves
    await admin(ports, 'POST', 'topics/orders/records', { records });
    const { scheduled } = await admin(ports, 'POST', 'topics/orders/later', { delay: '1d', records });
    this.#delayedIds = scheduled.map(({ id }) => id);
    for (const [offset, name] of NAMES.entries()) {
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset: offset }] }];
      await callKafka(await coordinatorOf(ports, name, GROUP), 'OffsetCommit', { groupId: name, topics });
      this.#producerIds.set(name, await producerIdOf(ports, name));
      const { client } = await resumeSession(ports, name);
      await client.subscribeAsync('orders', { qos: 1 });
      await client.publishAsync(`retained-${name}`, name, { qos: 1, retain: true });
      await client.endAsync();
      await remoting(ports, CODES.commitOffset, { ...QUEUE, consumerGroup: name, commitOffset: offset });
    }
    await withChannel(ports, async (channel) => {
      for (const name of NAMES) {
        await channel.assertQueue(`queue-${name}`, { durable: true });
        for (const text of ['acked', 'left'])
          channel.sendToQueue(`queue-${name}`, Buffer.from(text), { persistent: true });
        await channel.waitForConfirms();
        channel.ack(await channel.get(`queue-${name}`));
      }
    });
  }

  /** Can be repeated. Each call cancels one delayed message. */
  async check(ports: Ports): Promise<void> {
    for (const [offset, name] of NAMES.entries()) {
      const request = { groupId: name, topics: [{ name: 'orders', partitionIndexes: [0] }] };
      const { topics } = await callKafka(await coordinatorOf(ports, name, GROUP), 'OffsetFetch', request, {
        version: 5,
      });
      assert.equal(Number(topics[0].partitions[0].committedOffset), offset, `the offset of the group ${name}`);
      assert.equal(await producerIdOf(ports, name), this.#producerIds.get(name), `the producer id of ${name}`);
      const { client, isPresent } = await resumeSession(ports, name);
      await client.endAsync();
      assert.ok(isPresent, `the session of ${name}`);
      const { extFields } = await remoting(ports, CODES.queryOffset, { ...QUEUE, consumerGroup: name });
      assert.equal(extFields?.offset, `${offset}`, `the RocketMQ offset of ${name}`);
    }
    await checkRetained(ports);
    await withChannel(ports, async (channel) => {
      for (const name of NAMES) assert.equal(`${(await channel.get(`queue-${name}`)).content}`, 'left');
    });
    await this.#checkDelayed(ports);
  }

  async #checkDelayed(ports: Ports): Promise<void> {
    // an id starts with its shard, so this one is in the highest
    this.#delayedIds.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
    await admin(ports, 'DELETE', `topics/orders/later/${this.#delayedIds.pop()}`);
    const listed: string[] = [];
    for (let after = ''; after !== undefined;) {
      const page = await admin(ports, 'GET', `later?limit=5${after && `&after=${after}`}`);
      listed.push(...page.messages.map(({ id }) => id));
      after = page.next;
    }
    assert.deepEqual(listed.toSorted(), this.#delayedIds.toSorted());
  }
}

/** The shard count of each internal topic that exists. */
export async function internalShards(ports: Ports): Promise<number[]> {
  const { topics } = await admin(ports, 'GET', 'topics?internal');
  return topics.filter(({ name }) => name.startsWith('__')).map(({ shardCount }) => shardCount);
}

async function admin(ports: Ports, method: string, path: string, body?: object) {
  const response = await fetch(`http://127.0.0.1:${ports.admin}/api/v1/${path}`, {
    method,
    ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${text}`);
  return text === '' ? undefined : JSON.parse(text);
}

async function callKafka(port: number, api: string, request: object, options?: object) {
  const client = await connectKafka({ kafka: port }, undefined);
  return await client.call(api, request, options).finally(() => client.close());
}

async function coordinatorOf(ports: Ports, key: string, keyType: number): Promise<number> {
  return (await callKafka(ports.kafka, 'FindCoordinator', { key, keyType }, { version: 3 })).port;
}

async function producerIdOf(ports: Ports, transactionalId: string): Promise<unknown> {
  const port = await coordinatorOf(ports, transactionalId, TRANSACTION);
  return (await callKafka(port, 'InitProducerId', { transactionalId, transactionTimeoutMs: 60_000 })).producerId;
}

function resumeSession(ports: Ports, clientId: string): Promise<{ client: mqtt.MqttClient; isPresent: boolean }> {
  const client = mqtt.connect(`mqtt://127.0.0.1:${ports.mqtt}`, { clientId, clean: false, reconnectPeriod: 0 });
  return new Promise((resolve, reject) => {
    client.once('connect', ({ sessionPresent }) => resolve({ client, isPresent: sessionPresent })).on('error', reject);
  });
}

async function checkRetained(ports: Ports): Promise<void> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`);
  const retained = new Set<string>();
  client.on('message', (_topic, payload) => retained.add(`${payload}`));
  await client.subscribeAsync(NAMES.map((name) => `retained-${name}`));
  await until('all retained messages', () => retained.size === NAMES.length).finally(() => client.endAsync());
}

function remoting(ports: Ports, code: number, fields: object) {
  const wire = new RemotingWire(ports.remoting);
  return wire.must(code, fields).finally(() => wire.close());
}

async function withChannel(ports: Ports, use: (channel) => Promise<void>): Promise<void> {
  const connection = await amqp.connect(`amqp://127.0.0.1:${ports.amqp}`);
  try {
    const channel = await connection.createConfirmChannel();
    await use(channel);
    await channel.close();
  } finally {
    await connection.close();
  }
}
