/** Readers for `year.long.test.ts`. None is connected between `begin` and `wake`, which returns its messages. */
import { once } from 'node:events';
import { decodeRecords } from '@robustmq/core';
import { connect } from 'amqplib';
import rhea from 'rhea';
import { expect } from 'vitest';
import { decodeResponse } from '../../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../../brokers/kafka/test/support/raw-client.ts';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { rawClient } from '../../../../brokers/rocketmq/test/grpc/apache.ts';
import { bridgesAt } from '../../../../test/support/bridge-site.ts';
import { portOf, urlOf } from '../../support/node-fixture.ts';

const MQTT_3 = { version: 4, clean: false };
const [SHARE_HEARTBEAT, SHARE_FETCH, SHARE_ACKNOWLEDGE] = [76, 78, 79];
const MQTT_5 = { clean: false, properties: { sessionExpiryInterval: 30 * 86_400 } };

export function readersOf(site) {
  return {
    'MQTT 3': session(site, { login: MQTT_3, name: 'to/old', qos: 1 }),
    'MQTT 5': session(site, { login: MQTT_5, name: 'to/new', qos: 2 }),
    shared: session(site, { login: MQTT_5, name: 'to/any', qos: 1, prefix: '$share/workers/' }),
    queue: queue(site),
    'share group': shareGroup(site),
    RocketMQ: rocketGroup(site),
    AMQP: amqpQueue(site),
    'AMQP stream': amqpStream(site),
    'AMQP 1.0': durableSubscription(site),
    'dead letters': deadLetters(site),
    bridge: bridge(site),
  };
}

export async function publish(site, name, messages, qos = 1) {
  const sender = await Peer.connect(portOf(site.node, 'mqtt'), 'sender');
  for (const message of messages) await sender.publish(name, message, { qos });
  await sender.leave();
}

function session(site, { login, name, qos, prefix = '' }, nodeOf = () => site.node) {
  const open = () => Peer.connect(portOf(nodeOf(), 'mqtt'), name, login);
  return {
    async begin() {
      const device = await open();
      await device.subscribe(prefix + name, { qos });
      await device.leave();
    },
    send: (messages) => publish(site, name, messages, qos),
    async wake(count) {
      const device = await open();
      const got = await device.atLeast(count);
      await device.leave();
      return got;
    },
  };
}

function bridge(site) {
  const inCloud = session(site, { login: MQTT_5, name: 'up/plant', qos: 1 }, () => site.remote);
  const state = async () => (await bridgesAt(portOf(site.node, 'admin')))[0];
  return {
    async begin() {
      await inCloud.begin();
      await expect.poll(state, { timeout: 30_000 }).toMatchObject({ state: 'connected' });
      site.link.cut();
    },
    send: inCloud.send,
    async wake(count) {
      site.link.restore();
      const got = await inCloud.wake(count);
      site.link.cut();
      return got;
    },
  };
}

function queue(site) {
  return {
    async begin() {
      await api(site, 'topics', { name: 'jobs' });
      await api(site, 'queues/workers/receive', { topic: 'jobs', waitMs: 0 });
    },
    send: (messages) => write(site, 'jobs', messages),
    wake: (count) => workOff(site, 'workers', 'jobs', count, 'accept'),
  };
}

function deadLetters(site) {
  const pending = async () => (await api(site, 'dead-letters/orders.failed?limit=100')).letters ?? [];
  return {
    begin: () => api(site, 'topics', { name: 'orders', settings: { deadLetterTopic: 'orders.failed' } }),
    async send(messages) {
      const before = (await pending()).length;
      await write(site, 'orders', messages);
      await workOff(site, 'billing', 'orders', messages.length, 'reject');
      await expect.poll(pending, { timeout: 30_000 }).toHaveLength(before + messages.length);
    },
    async wake(count) {
      await api(site, 'dead-letters/orders.failed/retry', { ids: (await pending()).map(({ id }) => id) });
      return await workOff(site, 'billing', 'orders', count, 'accept');
    },
  };
}

function shareGroup(site) {
  async function wake(count) {
    const client = await RawClient.connect(portOf(site.node, 'kafka'));
    const call = async (apiKey, fields) => {
      client.send(apiKey, 1, { groupId: 'sharing', memberId: 'member', ...fields });
      return decodeResponse(await client.frame(), apiKey, 1);
    };
    const join = () => call(SHARE_HEARTBEAT, { memberEpoch: 0, subscribedTopicNames: ['events'] });
    await expect.poll(join, { timeout: 30_000 }).toMatchObject({ errorCode: 0 });
    const topicId = site.node.storage.topic('events').id;
    const topics = (acknowledgementBatches) => [
      { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] },
    ];
    const got = [];
    for (let epoch = 0; ;) {
      const maxWaitMs = got.length < count ? 20_000 : 0;
      const limits = { maxWaitMs, minBytes: 1, maxRecords: 100, batchSize: 100, forgottenTopicsData: [] };
      const answer = await call(SHARE_FETCH, { ...limits, shareSessionEpoch: epoch++, topics: topics([]) });
      const { acquiredRecords = [], records } = answer.responses[0]?.partitions[0] ?? {};
      if (acquiredRecords.length === 0) break;
      for (const { offset, value } of recordsIn(Buffer.concat([records].flat())))
        if (acquiredRecords.some(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset))
          got.push(`${Buffer.from(value)}`);
      const accepted = acquiredRecords.map((range) => ({ ...range, acknowledgeTypes: [1] }));
      await call(SHARE_ACKNOWLEDGE, { shareSessionEpoch: epoch++, topics: topics(accepted) });
    }
    await call(SHARE_HEARTBEAT, { memberEpoch: -1 });
    client.close();
    return got;
  }
  return {
    async begin() {
      await api(site, 'topics', { name: 'events', settings: { shards: 1 } });
      await wake(0);
    },
    send: (messages) => write(site, 'events', messages),
    wake,
  };
}

function* recordsIn(batches) {
  for (let at = 0; at < batches.length; at += 12 + batches.readInt32BE(at + 8)) yield* decodeRecords(batches, {}, at);
}

function rocketGroup(site) {
  const [group, topic] = [{ name: 'kitchen' }, { name: 'meals' }];
  async function wake(count) {
    const client = rawClient(portOf(site.node, 'rocketmq'));
    const got = [];
    for (;;) {
      const { messages } = await client.receive({
        group,
        messageQueue: { topic },
        invisibleDuration: { seconds: 60 },
        longPollingTimeout: got.length < count ? { seconds: 20 } : { nanos: 1_000_000 },
      });
      if (messages.length === 0) return got;
      got.push(...messages.map(({ body }) => `${body}`));
      const entries = messages.map(({ systemProperties: { messageId, receiptHandle } }) => ({
        messageId,
        receiptHandle,
      }));
      expect(await client.code('AckMessage', { group, topic, entries })).toBe('OK');
    }
  }
  return {
    async begin() {
      await api(site, 'topics', { name: topic.name, settings: { shards: 1 } });
      await wake(0);
    },
    send: (messages) => write(site, topic.name, messages),
    wake,
  };
}

function amqpQueue(site) {
  return {
    begin: () => inChannel(site, (channel) => channel.assertQueue('tasks')),
    send: (messages) => sendOverAmqp(site, '', 'tasks', messages),
    wake: () =>
      inChannel(site, async (channel) => {
        const got = [];
        for (let one = await channel.get('tasks'); one; one = await channel.get('tasks')) {
          got.push(`${one.content}`);
          channel.ack(one);
        }
        await channel.checkQueue('tasks');
        return got;
      }),
  };
}

/** Over AMQP, the consumer of a stream stores its offset itself. A stream without limits keeps everything. */
function amqpStream(site) {
  let next = 0;
  return {
    begin: () => inChannel(site, (channel) => channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } })),
    send: (messages) => sendOverAmqp(site, '', 'log', messages),
    wake: (count) =>
      inChannel(site, async (channel) => {
        const got = [];
        const take = ({ content, properties }) => {
          got.push(`${content}`);
          next = properties.headers['x-stream-offset'] + 1;
        };
        await channel.prefetch(100);
        await channel.consume('log', take, { arguments: { 'x-stream-offset': next } });
        await expect.poll(() => got.length, { timeout: 30_000 }).toBeGreaterThanOrEqual(count);
        return got;
      }),
  };
}

function durableSubscription(site) {
  async function wake(count) {
    const options = { host: '127.0.0.1', port: portOf(site.node, 'amqp'), reconnect: false };
    const connection = rhea.create_container({ id: 'reader' }).connect(options);
    const source = { address: '/topic/news', durable: 2, expiry_policy: 'never' };
    const link = connection.open_receiver({ name: 'news', source });
    const got = [];
    link.on('message', ({ message }) => got.push(`${message.body.content}`));
    await once(link, 'receiver_open');
    await expect.poll(() => got.length, { timeout: 30_000 }).toBeGreaterThanOrEqual(count);
    link.detach();
    await once(link, 'receiver_close');
    connection.close();
    await once(connection, 'connection_close');
    return got;
  }
  return { begin: () => wake(0), send: (messages) => sendOverAmqp(site, 'amq.topic', 'news', messages), wake };
}

function sendOverAmqp(site, exchange, key, messages) {
  return inChannel(site, (channel) => {
    for (const message of messages) channel.publish(exchange, key, Buffer.from(message));
    return channel.waitForConfirms();
  });
}

async function inChannel(site, use) {
  const connection = await connect(`amqp://127.0.0.1:${portOf(site.node, 'amqp')}`);
  const result = await use(await connection.createConfirmChannel());
  await connection.close();
  return result;
}

/** Receives `count` messages, and any that follow at once. */
async function workOff(site, name, topic, count, outcome) {
  const got = [];
  for (;;) {
    const waitMs = got.length < count ? 20_000 : 0;
    const { messages } = await api(site, `queues/${name}/receive`, { topic, max: 100, waitMs });
    if (messages.length === 0) return got;
    got.push(...messages.map(({ value }) => value));
    await api(site, `queues/${name}/settle`, { receipts: messages.map(({ receipt }) => receipt), outcome });
  }
}

function write(site, topic, messages) {
  return api(site, `topics/${topic}/records`, { records: messages.map((value) => ({ value })) });
}

async function api(site, path, body) {
  const headers = { connection: 'close', ...(body && { 'content-type': 'application/json' }) };
  const method = body ? 'POST' : 'GET';
  const response = await fetch(`${urlOf(site.node)}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok && body) throw new Error(`${path}: ${text}`);
  return JSON.parse(text || '{}');
}
