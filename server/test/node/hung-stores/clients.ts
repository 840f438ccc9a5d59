/** One client for each protocol, with its broker, on the virtual clock. Each uses the topics `bad` and `good`. */

import type { Socket } from 'node:net';
import { noopMetrics, silentLogger, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import amqplib from 'amqplib';
import { connectAsync } from 'mqtt';
import amqp from '../../../../brokers/amqp/src/index.ts';
import { SETTINGS } from '../../../../brokers/amqp/test/v091/peer.ts';
import { CoreClient } from '../../../../brokers/kafka/test/support/core-client.ts';
import { fetchOne, produceTo } from '../../../../brokers/kafka/test/support/requests.ts';
import { startOn } from '../../../../brokers/mqtt/test/start-broker.ts';
import { modelOn } from '../../../../brokers/rocketmq/test/model/test-node.ts';
import type { TwoStores } from '../../../../core/test/storage/two-stores.ts';

export const TOPICS = ['bad', 'good'];

export interface Client {
  /** Rejects if the broker refuses the message. */
  publish(topic: string): Promise<unknown>;
  /** Reads the first message of both topics. */
  consume(onMessage: (topic: string) => void): Promise<unknown>;
  /** Makes a request that is answered only once an internal topic has stored it. */
  storeState(): Promise<unknown>;
  close(): Promise<unknown>;
}

export const CLIENTS = { Kafka: openKafka, MQTT: openMqtt, AMQP: openAmqp, RocketMQ: openRocketMq };

async function openKafka({ storage, clock }: TwoStores): Promise<Client> {
  const client = new CoreClient({}, { storage, clock });
  const check = ([{ errorCode }]) => errorCode === 0 || Promise.reject(new Error(`error ${errorCode}`));
  let offset = 0;
  return {
    publish: async (topic) => check((await client.call(0, 9, produceTo(topic))).responses[0].partitionResponses),
    async consume(onMessage) {
      for (const unread = new Set(TOPICS); unread.size > 0;) {
        const topics = [...unread].flatMap((topic) => fetchOne(topic, 0).topics);
        const { responses } = await client.call(1, 11, { ...fetchOne('', 0, { maxWaitMs: 500 }), topics });
        for (const { topic, partitions } of responses) {
          await check(partitions);
          if (partitions[0].records.length > 0 && unread.delete(topic)) onMessage(topic);
        }
      }
    },
    async storeState() {
      const topics = [{ name: 'good', partitions: [{ partitionIndex: 0, committedOffset: offset++ }] }];
      return check((await client.call(8, 8, { groupId: 'g', topics })).topics[0].partitions);
    },
    close: () => client.coordinators.release(),
  };
}

async function openMqtt({ storage, clock }: TwoStores): Promise<Client> {
  const mappings = TOPICS.map((topic) => ({ match: `${topic}/#`, topic }));
  const { broker, url } = await startOn(storage, { mappings }, { clock, outsideTest: true });
  const options = { protocolVersion: 5, keepalive: 0, reconnectPeriod: 0 } as const;
  const client = await connectAsync(url, options);
  // Nagle's algorithm delays packets in real time, while the virtual clock runs on
  (client.stream as Socket).setNoDelay(true);
  let sessionExpiryInterval = 3600;
  return {
    publish: (topic) => client.publishAsync(`${topic}/a`, 'one', { qos: 1 }),
    consume(onMessage) {
      client.on('message', (name) => onMessage(name.split('/')[0]));
      return client.subscribeAsync('#', { qos: 1, properties: { userProperties: { from: 'earliest' } } });
    },
    async storeState() {
      const properties = { sessionExpiryInterval: sessionExpiryInterval++ };
      await (await connectAsync(url, { ...options, clientId: 'device', properties }, false)).endAsync();
    },
    close: () => client.endAsync(true).then(() => broker.close()),
  };
}

/** Queue declarations, which outlive a broker. */
const topologies = new WeakMap<object, MemoryMeta>();

async function openAmqp({ storage, clock }: TwoStores): Promise<Client> {
  const isNew = !topologies.has(storage);
  if (isNew) topologies.set(storage, new MemoryMeta());
  const broker = await amqp.open({
    ...brokerContextDefaults(),
    instance: 'amqp',
    config: { ...SETTINGS, connectTimeoutMs: 600_000, listeners: [{ host: '127.0.0.1', port: 0 }] },
    node: { id: 1, clusterId: 'test' },
    storage,
    meta: topologies.get(storage),
    memory: new MemoryShare('requests', 1 << 24),
    clock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    signal: new AbortController().signal,
  });
  const openChannel = async () => {
    const url = `amqp://127.0.0.1:${broker.listeners()[0].port}?heartbeat=0`;
    const connection = (await amqplib.connect(url, { noDelay: true })).on('error', () => {});
    return (await connection.createConfirmChannel()).on('error', () => {});
  };
  const channel = await openChannel();
  if (isNew) for (const queue of TOPICS) await channel.assertQueue(queue);
  const publish = (queue: string) => {
    channel.sendToQueue(queue, Buffer.from('one'), { persistent: true });
    return channel.waitForConfirms();
  };
  return {
    publish,
    consume: (onMessage) => Promise.all(TOPICS.map((queue) => channel.consume(queue, () => onMessage(queue)))),
    storeState: () => publish('good').then(async () => (await openChannel()).purgeQueue('good')),
    close: () => broker.close(),
  };
}

async function openRocketMq({ storage, clock }: TwoStores): Promise<Client> {
  const { model, caller, send, pull, close } = await modelOn({ storage, clock, node: { id: 1 } });
  let offset = 0;
  return {
    publish: (topic) => send('one', {}, topic),
    consume: (onMessage) =>
      Promise.all(TOPICS.map(async (topic) => (await pull({ topic })).messages.map(() => onMessage(topic)))),
    storeState: () => model.commitOffset(caller, 'g', { topic: 'good', queue: 0 }, offset++),
    close,
  };
}
