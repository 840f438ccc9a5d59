import { consume, consumeByKcat, produce, produceByJava, produceUnbatched, reading } from '../../support/kafka-load.ts';
import type { Load } from '../../support/load.ts';
import { type AmqpShape, amqpLoad } from './amqp-load.ts';
import { mqttCrowd } from './mqtt-crowd.ts';
import { mqttLoad } from './mqtt-load.ts';
import type { MqttShape } from './mqtt-publishers.ts';
import { type RocketShape, rocketLoad } from './rocketmq-load.ts';

/** A workload that runs on every broker of a protocol. */
export interface Row {
  readonly name: string;
  readonly protocol: 'kafka' | 'mqtt' | 'amqp' | 'rocketmq';
  readonly what: string;
  /** What to install for its client (see tools/install/install.ts). */
  readonly needs?: string;
  /** Its client is not set up for TLS. */
  readonly isPlainOnly?: boolean;
  /** The load is limited to {@link PACED_RATE} messages per second. */
  readonly isPaced?: boolean;
  /** @param grpc RocketMQ's gRPC port; `port` is then its remoting port */
  open(port: number, grpc?: number): Load | Promise<Load>;
}

/** Messages per second. */
export const PACED_RATE = 1000;

const java = (name: string, what: string, partitions: number, ...settings: string[]): Row => ({
  name,
  what: `Java producer, ${what}`,
  protocol: 'kafka',
  needs: 'kafka',
  isPlainOnly: true,
  open: (port) => produceByJava(port, partitions, settings),
});

const mqtt = (name: string, what: string, shape: MqttShape): Row => ({
  name,
  what,
  protocol: 'mqtt',
  isPaced: shape.rate !== undefined,
  open: (port) => ({ run: (seconds) => mqttLoad(port, shape, seconds) }),
});

const amqp = (name: string, what: string, shape: AmqpShape): Row => ({
  name,
  what: `AMQP durable with confirms, ${what}`,
  protocol: 'amqp',
  needs: 'perf-test',
  open: (port) => amqpLoad(port, shape),
});

const rocketmq = (name: string, what: string, shape: RocketShape): Row => ({
  name,
  what: `RocketMQ sent and consumed, ${what}`,
  protocol: 'rocketmq',
  needs: 'rocketmq-clients',
  open: (remoting, grpc = 0) => rocketLoad({ remoting, grpc }, shape),
});

export const ROWS: readonly Row[] = [
  java('kafka-java', 'defaults, 12 partitions', 12),
  java('kafka-java-large', 'batches of 256 KB, 12 partitions', 12, 'batch.size=262144'),
  {
    name: 'kafka-produce',
    protocol: 'kafka',
    what: 'Kafka produce, batches of 16 KB, acks=all',
    open: (port) => ({ run: (seconds) => produce(port, 16, seconds) }),
  },
  {
    name: 'kafka-produce-large',
    protocol: 'kafka',
    what: 'Kafka produce, batches of 256 KB, acks=all',
    open: (port) => ({ run: (seconds) => produce(port, 256, seconds) }),
  },
  {
    name: 'kafka-latency',
    protocol: 'kafka',
    what: 'Kafka produce, 1,000 records/s, unbatched',
    isPaced: true,
    open: (port) => ({ run: (seconds) => produceUnbatched(port, PACED_RATE, seconds) }),
  },
  {
    name: 'kafka-latency-memory',
    protocol: 'kafka',
    what: 'The same on the memory engine, which does not sync',
    isPaced: true,
    open: (port) => ({ run: (seconds) => produceUnbatched(port, PACED_RATE, seconds, 'memory') }),
  },
  {
    name: 'kafka-read',
    protocol: 'kafka',
    what: 'Kafka read, from the beginning',
    open: (port) => reading(port, consume),
  },
  {
    name: 'kafka-kcat',
    protocol: 'kafka',
    what: 'Kafka read by kcat, from the beginning',
    needs: 'commands kcat',
    isPlainOnly: true,
    open: (port) => reading(port, consumeByKcat),
  },
  java('kafka-java-wide', 'defaults, 1,000 partitions', 1000),
  java('kafka-java-wider', 'defaults, 5,000 partitions', 5000),
  java('kafka-java-wide-buffer', 'buffer of 128 MB, 1,000 partitions', 1000, 'buffer.memory=134217728'),
  mqtt('mqtt-one', 'MQTT QoS 1, one to one', { qos: 1, publishers: 1, subscribers: 1 }),
  mqtt('mqtt-large', 'MQTT QoS 1, one to one, 50 KB', { qos: 1, publishers: 1, subscribers: 1, bytes: 50_000 }),
  mqtt('mqtt-zero', 'MQTT QoS 0, one to one', { qos: 0, publishers: 1, subscribers: 1 }),
  mqtt('mqtt-fan-in', 'MQTT QoS 1, 100 to one', { qos: 1, publishers: 100, subscribers: 1 }),
  mqtt('mqtt-delay', 'MQTT QoS 1, 100 to one, 10 in flight', { qos: 1, publishers: 100, subscribers: 1, window: 10 }),
  mqtt('mqtt-one-buffered', 'MQTT QoS 1, one to one, buffered writes', {
    qos: 1,
    publishers: 1,
    subscribers: 1,
    isBuffered: true,
  }),
  mqtt('mqtt-delay-buffered', 'MQTT QoS 1, 100 to one, 10 in flight, buffered writes', {
    qos: 1,
    publishers: 100,
    subscribers: 1,
    window: 10,
    isBuffered: true,
  }),
  mqtt('mqtt-fan-out', 'MQTT QoS 1, one to 200', { qos: 1, publishers: 1, subscribers: 200 }),
  mqtt('mqtt-latency', 'MQTT QoS 1, 1,000 a second', { qos: 1, publishers: 1, subscribers: 1, rate: PACED_RATE }),
  {
    name: 'mqtt-crowd',
    protocol: 'mqtt',
    isPaced: true,
    what: 'MQTT QoS 0, 10,000 clients with 10 subscriptions each, 1,000/s',
    open: (port) => ({ run: (seconds) => mqttCrowd(port, PACED_RATE, seconds) }),
  },
  amqp('amqp-one', 'one queue, 100 bytes', { queues: 1, bytes: 100, unconfirmed: 1000 }),
  amqp('amqp-many', 'ten queues, 1 KB', { queues: 10, bytes: 1000, unconfirmed: 100 }),
  amqp('amqp-large', 'one queue, 50 KB', { queues: 1, bytes: 50_000, unconfirmed: 100 }),
  amqp('amqp-each', 'one message in flight', { queues: 1, bytes: 100, unconfirmed: 1 }),
  rocketmq('rocketmq-remoting', 'remoting, 1 KB', { protocol: 'remoting', bytes: 1000, inFlight: 256 }),
  rocketmq('rocketmq-large', 'remoting, 50 KB', { protocol: 'remoting', bytes: 50_000, inFlight: 64 }),
  rocketmq('rocketmq-each', 'remoting, one message in flight', { protocol: 'remoting', bytes: 100, inFlight: 1 }),
  rocketmq('rocketmq-grpc', 'gRPC, 1 KB', { protocol: 'grpc', bytes: 1000, inFlight: 64 }),
];
