import { join } from 'node:path';
import amqp from 'amqplib';
import { trusted } from '../../../test/support/dial.ts';
import { javaLoad } from '../../support/java-load.ts';
import type { Load } from '../../support/load.ts';

export interface AmqpShape {
  /** Each queue has one publisher and one consumer. */
  readonly queues: number;
  readonly bytes: number;
  /** Messages that a publisher sends before it waits for a confirm. */
  readonly unconfirmed: number;
}

/** Contains RabbitMQ's Java client. Installed by tools/install/perf-test.sh. */
const CLASS_PATH = join(import.meta.dirname, '../../../.cache/perf-test/lib/*');
let runs = 0;

/** Sends persistent messages through durable queues. A message counts when it is both confirmed and consumed. */
export function amqpLoad(port: number, shape: AmqpShape): Load {
  const { queues, bytes, unconfirmed } = shape;
  const url = `${trusted(port) ? 'amqps' : 'amqp'}://127.0.0.1:${port}`;
  const prefix = `bench-${runs++}-`;
  const names = Array.from({ length: queues }, (_, at) => `${prefix}${at + 1}`);
  const program = join(import.meta.dirname, 'AmqpLoad.java');
  return javaLoad(['-cp', CLASS_PATH, program, url, bytes, unconfirmed, ...names], () =>
    deleteQueues(url, port, names),
  );
}

async function deleteQueues(url: string, port: number, names: readonly string[]): Promise<void> {
  const connection = await amqp.connect(url, trusted(port));
  const channel = await connection.createChannel();
  for (const name of names) await channel.deleteQueue(name);
  await connection.close();
}
