/** Cases in which readers of other protocols encounter expensive batches. */
import assert from 'node:assert/strict';
import mqtt from 'mqtt';
import { Request } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { RemotingWire } from '../../../test/support/remoting-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { type BatchShape, batchOf, producer, TOPIC } from './batches.ts';
import { type Cases, MIB } from './case.ts';

/** Batches that are expensive to read. The node stores them without validation, as earlier releases did. */
const SHAPES: Readonly<Record<string, BatchShape>> = {
  '2 million records': { records: 2_000_000 },
  '20 million headers in a record': { records: 1, headers: 20_000_000 },
  '200 records of 10,000 headers': { records: 200, headers: 10_000 },
  'a record of 60 MiB': { records: 1, valueBytes: 60 * MIB },
};

/** One entry per kind of reader. Each sets up the reader and returns a function that reads up to the last record. */
const READERS: Readonly<Record<string, (ports: Ports, records: number) => Promise<() => Promise<unknown>>>> = {
  async MQTT(ports, records) {
    const options = { protocolVersion: 5, reconnectPeriod: 0, keepalive: 0 } as const;
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, options);
    client.on('error', () => {}); // the node is killed at the end
    // use a filter, because receiving every record would keep this process busy for longer than the node
    await client.subscribeAsync(TOPIC, { qos: 0, properties: { userProperties: { 'robust.filter': 'last=1' } } });
    const received = new Promise((resolve) => client.once('message', resolve));
    return async () => {
      await client.publishAsync(TOPIC, `${records}`, { qos: 1, properties: { userProperties: { last: '1' } } });
      await received;
    };
  },

  HTTP: async (ports, records) => async () => {
    const from = Math.max(0, records - 50_000);
    const answer = await fetch(`http://127.0.0.1:${ports.admin}/api/v1/topics/${TOPIC}/records?from=${from}`);
    assert(answer.ok);
    await answer.body?.pipeTo(new WritableStream());
  },

  async 'RocketMQ with SQL'(ports, records) {
    const wire = new RemotingWire(ports.remoting);
    const subscription = `${'a = 1 OR '.repeat(1800)}a = 2`;
    return () =>
      wire.ask(Request.PULL_MESSAGE, {
        consumerGroup: 'g',
        topic: TOPIC,
        queueId: 0,
        queueOffset: Math.max(0, records - 5000),
        maxMsgNums: 32,
        commitOffset: 0,
        sysFlag: 4,
        subscription,
        subVersion: 0,
        expressionType: 'SQL92',
      });
  },

  async 'Kafka by time'(ports) {
    const wire = await KafkaWire.open(ports.kafka);
    return async () => assert.equal((await wire.listOffset(TOPIC, 0, 1)).error, 0);
  },
};

export const readers: Cases = Object.fromEntries(
  Object.entries(READERS).flatMap(([reader, open]) =>
    Object.entries(SHAPES).map(([name, shape]) => [
      `${reader}, ${name}`,
      {
        node: { rocketmq: true, sets: ['brokers.kafka.checkRecords=none'] },
        async prepare(ports: Ports) {
          const produce = await producer(ports, batchOf(shape));
          const read = await open(ports, shape.records);
          return () => produce().then(read);
        },
      },
    ]),
  ),
);
