import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch, type RecordToWrite } from '@robustmq/core';
import { RATE_WINDOW_MS } from '../../../brokers/amqp/src/management/message-stats.ts';
import { Request } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import type { Ports, StartOptions } from '../../../test/support/server-process.ts';
import { CONCURRENCY, each } from '../resource-count/job.ts';
import { runOnConnections } from '../resource-count/kafka.ts';
import { sessions } from '../resource-count/mqtt.ts';
import {
  amqpMessages,
  commit,
  declaration,
  delayedMessage,
  GROUP,
  kafkaCommits,
  kafkaMessages,
  keyLookup,
  mqttMessages,
  newTopics,
  OLDEST_KEY,
  offsetQueries,
  overview,
  produceAsNewProducer,
  QUEUE,
  queuePage,
  returningDevice,
  rocketMessages,
  SLEEPERS,
  TOPIC,
  temporaryQueues,
  type Workload,
  withAmqp,
  withMqtt,
  withRemoting,
} from './workloads.ts';

export interface Case {
  /** Describes what `count` counts. */
  readonly what: string;
  readonly count: number;
  node?(count: number, folder: string): Promise<Omit<StartOptions, 'data'>>;
  /** Creates the state. This is not measured. */
  fill(ports: Ports, count: number): Promise<unknown>;
  readonly workloads: Readonly<Record<string, Workload>>;
}

const BODY = Buffer.alloc(200);
const BATCH_SIZE = 500;
const ALL_PROTOCOLS = { kafkaMessages, mqttMessages, amqpMessages, rocketMessages };
const amqp = async () => ({ amqp: true });
const rocketmq = async () => ({ rocketmq: true });
const both = async () => ({ amqp: true, rocketmq: true });

export const CASES: Readonly<Record<string, Case>> = {
  partitions: {
    what: 'partitions of the topic, with a record and a committed offset each',
    count: 100,
    node: rocketmq,
    async fill(ports, count) {
      await createTopic(ports, count);
      const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: BODY }]);
      await runOnConnections(ports, count, async (wire, at) =>
        assert.equal((await wire.produce(TOPIC, at, batch)).error, 0),
      );
      const position = { consumerGroup: GROUP, topic: TOPIC, commitOffset: 1 };
      await withRemoting(ports, (wire) =>
        each(count, (queueId) => wire.must(Request.UPDATE_CONSUMER_OFFSET, { ...position, queueId })),
      );
    },
    workloads: { kafkaMessages, rocketMessages, offsetQueries },
  },
  topics: {
    what: 'empty topics',
    count: 500,
    node: both,
    async fill(ports, count) {
      await createTopic(ports);
      await runOnConnections(ports, count, async (wire, at) =>
        assert.equal(await wire.createTopic(`other-${at}`, 1), 0),
      );
    },
    workloads: { ...ALL_PROTOCOLS, newTopics },
  },
  groups: {
    what: 'Kafka groups and as many RocketMQ groups, with an offset each',
    count: 500,
    node: rocketmq,
    async fill(ports, count) {
      await createTopic(ports);
      await runOnConnections(ports, count, (wire, at) => commit(wire, `kafka-${at}`, 0));
      const position = { topic: TOPIC, queueId: 0, commitOffset: 0 };
      await withRemoting(ports, (wire) =>
        each(count, (at) => wire.must(Request.UPDATE_CONSUMER_OFFSET, { ...position, consumerGroup: `rocket-${at}` })),
      );
    },
    workloads: { kafkaCommits, rocketMessages },
  },
  producers: {
    what: 'idempotent producers that have written to the partition',
    count: 900,
    async fill(ports, count) {
      await createTopic(ports);
      await runOnConnections(ports, count, (wire) => produceAsNewProducer(wire, 'other'));
    },
    workloads: { kafkaMessages },
  },
  sessions: {
    what: sessions.what,
    count: 200,
    fill: (ports, count) => sessions.steps(count, () => ports).make(),
    workloads: { mqttMessages },
  },
  subscriptions: {
    what: "other subscriptions of the client's MQTT session",
    count: 500,
    fill: (ports, count) =>
      withMqtt(ports, 'worker', (client) =>
        client.subscribeAsync(
          Array.from({ length: count }, (_, at) => `device/${at}/+`),
          { qos: 1 },
        ),
      ),
    workloads: { mqttMessages },
  },
  queues: {
    what: 'durable AMQP queues with a message each',
    count: 100,
    node: amqp,
    fill: (ports, count) =>
      withAmqp(ports, async (channel) => {
        await each(count, (at) => channel.assertQueue(`other-${at}`));
        for (let at = 0; at < count; at++) channel.sendToQueue(`other-${at}`, BODY, { persistent: true });
        await channel.waitForConfirms();
        // until then the messages count toward the publish rates, so the queues are not yet unused
        await sleep(RATE_WINDOW_MS);
      }),
    workloads: { amqpMessages, temporaryQueues, queuePage, overview },
  },
  bindings: {
    what: 'other bindings of the AMQP exchange',
    count: 500,
    node: amqp,
    fill: (ports, count) =>
      each(CONCURRENCY, (lane) =>
        withAmqp(ports, async (channel) => {
          await channel.assertQueue(QUEUE);
          for (let at = lane; at < count; at += CONCURRENCY)
            await channel.bindQueue(QUEUE, 'amq.topic', `tenant.${at}.*`);
        }),
      ),
    workloads: { amqpMessages, temporaryQueues },
  },
  backlog: {
    what: 'messages in an AMQP queue',
    count: 100_000,
    node: amqp,
    async fill(ports, count) {
      await withAmqp(ports, (channel) => channel.assertQueue(QUEUE));
      await append(ports, QUEUE, count);
    },
    workloads: { declaration, amqpMessages },
  },
  delayed: {
    what: 'delayed messages that are not due',
    count: 10_000,
    node: async () => ({ sets: ['later.topic=later'] }),
    async fill(ports, count) {
      await createTopic(ports);
      const fields = Object.entries({ 'robust.delay': '1d', 'robust.to': TOPIC });
      await append(ports, 'later', count, {
        headers: fields.map(([key, text]) => ({ key, value: Buffer.from(text) })),
      });
    },
    workloads: { delayedMessage },
  },
  rules: {
    what: "access rules of the clients' user for other names",
    count: 200,
    async node(count, folder) {
      const rules = Array.from({ length: count }, (_, at) =>
        at % 2 === 0 ? rule('deny', 'topic', `team-${at}-*`) : rule('deny', 'mqtt-topic', `team/${at}/#`),
      );
      rules.push(rule('allow', 'topic', '*'), rule('allow', 'group', '*'));
      // too large for the command line
      const config = join(folder, 'config.yaml');
      await writeFile(config, JSON.stringify({ access: { anonymous: 'none', rules } }));
      return { amqp: true, rocketmq: true, config };
    },
    fill: (ports) => createTopic(ports),
    workloads: { ...ALL_PROTOCOLS, temporaryQueues },
  },
  history: {
    what: 'earlier records in the partition',
    count: 40_000,
    node: rocketmq,
    async fill(ports, count) {
      await createTopic(ports);
      await append(ports, TOPIC, 1, { key: Buffer.from(OLDEST_KEY) });
      await append(ports, TOPIC, count, { key: Buffer.from('other') });
      // a topic is indexed once RocketMQ producers have sent it 4 MiB
      await withRemoting(ports, (wire) => each(4, () => wire.send(TOPIC, 'x'.repeat(2 ** 20))));
    },
    workloads: { kafkaMessages, rocketMessages, keyLookup },
  },
  'mqtt-history': {
    what: "messages for other devices between a sleeping device's two",
    count: 50_000,
    async fill(ports, count) {
      const publish = (body: string) =>
        withMqtt(ports, 'writer', (client) => client.publishAsync('device/sleepers', body, { qos: 1 }));
      await each(SLEEPERS, (at) =>
        withMqtt(ports, `sleeper-${at}`, (client) => client.subscribeAsync('device/sleepers', { qos: 1 })),
      );
      await publish('first');
      await append(ports, 'mqtt', count, { key: Buffer.from('device/other') });
      await publish('last');
    },
    workloads: { returningDevice, mqttMessages },
  },
};

function createTopic(ports: Ports, partitions = 1): Promise<void> {
  return runOnConnections(ports, 1, async (wire) => assert.equal(await wire.createTopic(TOPIC, partitions), 0), 1);
}

/** Writes through Kafka, which is the quickest way to fill the topic of any protocol. */
function append(ports: Ports, topic: string, count: number, fields: Partial<RecordToWrite> = {}): Promise<void> {
  const record = { timestamp: Date.now(), key: null, value: BODY, ...fields };
  return runOnConnections(ports, Math.ceil(count / BATCH_SIZE), async (wire, at) => {
    const batch = encodeBatch(Array(Math.min(BATCH_SIZE, count - at * BATCH_SIZE)).fill(record));
    assert.equal((await wire.produce(topic, 0, batch)).error, 0);
  });
}

function rule(effect: string, resource: string, name: string): object {
  return { effect, user: '*', operations: ['all'], resource, name };
}
