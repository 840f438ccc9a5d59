/** Real clients that log in at one node. Each function rejects if the node refuses the login or the operation. */
import { type ConfirmChannel, connect } from 'amqplib';
import { Kafka, logLevel, Partitioners, type SASLOptions } from 'kafkajs';
import { connectAsync } from 'mqtt';
import type { Ports } from '../../../support/server-process.ts';

export interface Login {
  readonly username: string;
  readonly password: string;
}

type Mechanism = 'plain' | 'scram-sha-256' | 'scram-sha-512';

const TIMEOUT_MS = 10_000;

export function kafkaAt(ports: Ports, login: Login | undefined, mechanism: Mechanism = 'scram-sha-256'): Kafka {
  return new Kafka({
    brokers: [`127.0.0.1:${ports.kafka}`],
    // kafkajs has a separate type for each mechanism
    ...(login && { sasl: { mechanism, ...login } as SASLOptions }),
    connectionTimeout: TIMEOUT_MS,
    requestTimeout: TIMEOUT_MS,
    retry: { retries: 0 },
    logLevel: logLevel.NOTHING,
  });
}

export async function produce(kafka: Kafka, topic: string, value: string): Promise<void> {
  const producer = kafka.producer({
    allowAutoTopicCreation: false,
    createPartitioner: Partitioners.DefaultPartitioner,
  });
  try {
    await producer.connect();
    await producer.send({ topic, messages: [{ key: value, value }] });
  } finally {
    await producer.disconnect();
  }
}

export async function publish(ports: Ports, login: Login | undefined, name: string, value: string): Promise<void> {
  const options = { ...login, protocolVersion: 5, reconnectPeriod: 0, connectTimeout: TIMEOUT_MS } as const;
  const client = await connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, options, false);
  try {
    await new Promise((resolve, reject) => {
      client.on('error', reject).on('close', () => reject(new Error('the connection was closed')));
      client.publishAsync(name, value, { qos: 1 }).then(resolve, reject);
    });
  } finally {
    client.end(true);
  }
}

export async function withChannel<T>(
  ports: Ports,
  login: Login | undefined,
  use: (channel: ConfirmChannel) => Promise<T>,
): Promise<T> {
  const ignore = (): void => {};
  const connection = await connect({ hostname: '127.0.0.1', port: ports.amqp, ...login });
  try {
    const channel = await connection.on('error', ignore).createConfirmChannel();
    // only the event says why a channel was closed
    return await new Promise((resolve, reject) => use(channel.on('error', reject)).then(resolve, reject));
  } finally {
    await connection.close().catch(ignore);
  }
}

export function enqueue(ports: Ports, login: Login | undefined, queue: string, value: string): Promise<void> {
  return withChannel(ports, login, (channel) => {
    channel.sendToQueue(queue, Buffer.from(value), { persistent: true });
    return channel.waitForConfirms();
  });
}

/** Whether the node refused the login or the operation, as opposed to being unavailable. */
export function isRefusal(error: unknown): boolean {
  return /authentication failed|not authorized|bad user name|ACCESS.REFUSED/i.test(`${error}`);
}
