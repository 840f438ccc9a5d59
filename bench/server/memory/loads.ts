/** The clients of the memory benchmark. Each protocol has its own topic, and each AMQP consumer its own queue. */
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeRecords, encodeBatch, forEachBatch } from '@robustmq/core';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { CODES, RemotingWire } from '../../../test/support/remoting-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';

const MiB = 2 ** 20;
const PULLS_AT_ONCE = 32;
const PULL = { topic: 'rocketmq', queueId: 0, maxMsgNums: 32, sysFlag: 4, subscription: '*', expressionType: 'TAG' };

export interface Load {
  readonly port: number;
  readonly topics: readonly string[];
  readonly messagesPerSend: number;
  /** Connects a producer. Its function resolves when the node has acknowledged the messages. */
  producer(): Promise<(bodies: Buffer[]) => Promise<unknown>>;
  /** Connects a consumer that asks for as much as its protocol allows, until its connection is closed. */
  consumer(port: number, index: number): Promise<void>;
}

export function loadsOf(ports: Ports, consumers: number): Record<string, Load> {
  return {
    kafka: kafkaLoad(ports.kafka),
    mqtt: mqttLoad(ports.mqtt),
    amqp: amqpLoad(ports.amqp, consumers),
    rocketmq: rocketMqLoad(ports.remoting),
  };
}

/** Reads a whole topic over Kafka. */
export async function readBack(port: number, topic: string, visit: (body: Uint8Array) => void): Promise<void> {
  const wire = await KafkaWire.open(port);
  for (const partition of (await wire.leaders(topic)).keys())
    for (let [next, end] = [0, (await wire.listOffset(topic, partition, -1)).offset]; next < end;) {
      const { error, records } = await wire.fetch(topic, partition, next, 4 * MiB);
      if (error !== 0) throw new Error(`reading ${topic} failed with error ${error}`);
      forEachBatch(records, (_, at) => {
        for (const { offset, value } of decodeRecords(records, {}, at)) {
          if (value !== null) visit(value);
          next = offset + 1;
        }
      });
    }
  wire.close();
}

function kafkaLoad(port: number): Load {
  return {
    port,
    topics: ['kafka'],
    messagesPerSend: 64,
    async producer() {
      const wire = await KafkaWire.open(port);
      await wire.createTopic('kafka', 1);
      return async (bodies) => {
        const batch = encodeBatch(bodies.map((value) => ({ timestamp: Date.now(), key: null, value })));
        const { error } = await wire.produce('kafka', 0, batch);
        if (error !== 0) throw new Error(`Kafka error ${error}`);
      };
    },
    async consumer(slowPort, index) {
      const wire = await KafkaWire.open(slowPort);
      // several fetches are needed to fill the kernel's buffers
      for (let lane = 0; lane < 4; lane++) {
        let next = 64 * (index + lane);
        poll(async () => {
          const { records } = await wire.fetch('kafka', 0, next, 8 * MiB);
          forEachBatch(records, () => (next += 64));
          return records.length > 0;
        });
      }
    },
  };
}

function mqttLoad(port: number): Load {
  const connect = async (to: number) =>
    (await mqtt.connectAsync(`mqtt://127.0.0.1:${to}`, { reconnectPeriod: 0, keepalive: 0 })).on('error', () => {});
  return {
    port,
    topics: ['mqtt'],
    messagesPerSend: 1,
    async producer() {
      const client = await connect(port);
      client.stream.setMaxListeners(0);
      return ([body]) => client.publishAsync('load', body, { qos: 1 });
    },
    async consumer(slowPort, index) {
      await (await connect(slowPort)).subscribeAsync('load', { qos: index % 4 < 2 ? 1 : 0 });
    },
  };
}

function amqpLoad(port: number, queues: number): Load {
  const topics = Array.from({ length: queues }, (_, index) => `queue${index}`);
  const connect = async (to: number) => (await amqp.connect(`amqp://127.0.0.1:${to}`)).on('error', () => {});
  return {
    port,
    topics,
    messagesPerSend: 1,
    async producer() {
      const channel = await (await connect(port)).createConfirmChannel();
      for (const queue of topics) await channel.assertQueue(queue, { durable: true });
      let sent = 0;
      return ([body]) =>
        new Promise((resolve, reject) => {
          const confirmed = (error: unknown): void => (error ? reject(error) : resolve(undefined));
          channel.sendToQueue(topics[sent++ % queues], body, { persistent: true }, confirmed);
        });
    },
    async consumer(slowPort, index) {
      const channel = await (await connect(slowPort)).createChannel();
      await channel.consume(topics[index], (message) => message && channel.ack(message));
    },
  };
}

function rocketMqLoad(port: number): Load {
  return {
    port,
    topics: ['rocketmq'],
    messagesPerSend: 1,
    async producer() {
      const wire = new RemotingWire(port);
      await wire.setTopic('rocketmq', 1);
      return ([body]) => wire.send('rocketmq', body.toString('latin1'));
    },
    async consumer(slowPort, index) {
      const wire = new RemotingWire(slowPort);
      const fields = {
        ...PULL,
        consumerGroup: `slow-${index}`,
        subVersion: 0,
        commitOffset: 0,
        suspendTimeoutMillis: 0,
      };
      for (let lane = 0; lane < PULLS_AT_ONCE; lane++) {
        let queueOffset = 0;
        poll(async () => {
          const { code, extFields } = await wire.ask(CODES.pull, { ...fields, queueOffset });
          if (code === 0) queueOffset = Number(extFields?.nextBeginOffset);
          return code === 0;
        });
      }
    },
  };
}

/** Repeats `read` until its connection closes. It starts late, so that there is a backlog to read. */
function poll(read: () => Promise<boolean>): void {
  const run = async (): Promise<void> => {
    for (let hasRead = false; ; hasRead = await read()) if (!hasRead) await sleep(5000);
  };
  run().catch(() => {});
}
