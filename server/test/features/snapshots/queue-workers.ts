/** Workers that never stop, and the mistakes that `topic restore` undoes under them. */
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { expect, onTestFinished } from 'vitest';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { queueClient } from '../../support/queue-client.ts';

export const POLL = { timeout: 60_000, interval: 100 };

export function jobs(prefix: string, from: number, to: number): string[] {
  return Array.from({ length: to - from }, (_, at) => `${prefix}${from + at}`);
}

export async function channelTo(port: number) {
  const connection = await amqp.connect(`amqp://127.0.0.1:${port}`, { noDelay: true });
  connection.on('error', () => {});
  onTestFinished(() => connection.close().catch(() => {}));
  return (await connection.createConfirmChannel()).on('error', () => {});
}

export async function send(channel, queue: string, values: readonly string[], options = {}): Promise<void> {
  for (const value of values) channel.sendToQueue(queue, Buffer.from(value), options);
  await channel.waitForConfirms();
}

/** Takes and acknowledges the ready messages. */
export async function drain(channel, queue: string, max = Infinity): Promise<string[]> {
  const values: string[] = [];
  while (values.length < max) {
    const message = await channel.get(queue);
    if (!message) break;
    values.push(String(message.content));
    channel.ack(message);
  }
  await channel.checkQueue(queue);
  return values;
}

export async function trim(port: number, name: string, offset = -1, partitionIndex = 0): Promise<void> {
  const client = await connectKafka({ kafka: port });
  const { topics } = await client.call('DeleteRecords', {
    topics: [{ name, partitions: [{ partitionIndex, offset }] }],
  });
  await client.close();
  expect(topics[0].partitions).toMatchObject([{ errorCode: 0 }]);
}

export interface Worker {
  /** In the order in which they were finished. */
  readonly done: string[];
  /** It holds the messages that this refuses, until the queue takes them back. */
  accepts(value: string): boolean;
}

/** Declares its queue again when it is cancelled. */
export async function amqpWorker(port: number, queue: string, accepts: Worker['accepts'], prefetch = 4) {
  const channel = await channelTo(port);
  const worker = { done: [] as string[], accepts, starts: 0, held: [] as object[], channel };
  const start = async (): Promise<void> => {
    await channel.assertQueue(queue);
    await channel.consume(queue, (message) => {
      if (message === null) return void start();
      if (!worker.accepts(String(message.content))) return void worker.held.push(message);
      worker.done.push(String(message.content));
      channel.ack(message);
    });
    worker.starts++;
  };
  await channel.prefetch(prefetch);
  await start();
  return worker;
}

/** Takes one message at a time, and at most `budget` of them. */
export function httpWorker(url: () => string, queue: string, topic: string, budget: number) {
  const { api, settle } = queueClient(url);
  const worker = { done: [] as string[], budget };
  let isStopped = false;
  const running = (async () => {
    while (!isStopped) {
      const answer = worker.budget > 0 ? await api('POST', `queues/${queue}/receive`, { topic, waitMs: 200 }) : {};
      const [message] = answer.messages ?? [];
      if (message === undefined) await sleep(50);
      else if ((await settle(queue, [message])).notHeld?.length === 0) {
        worker.done.push(message.value);
        worker.budget--;
      }
    }
  })();
  const stop = (): Promise<void> => {
    isStopped = true;
    return running;
  };
  onTestFinished(() => stop().catch(() => {}));
  return Object.assign(worker, { stop });
}
