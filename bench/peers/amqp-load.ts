import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import amqp from 'amqplib';
import { trusted } from '../../test/support/dial.ts';
import { Latencies } from './latencies.ts';
import type { Outcome } from './row.ts';

export interface AmqpShape {
  /** Each queue has one publisher and one consumer. */
  readonly queues: number;
  readonly bytes: number;
  /** Messages that a publisher sends before it waits for a confirm. */
  readonly unconfirmed: number;
}

/** Installed by tools/install/perf-test.sh. */
const CLASS_PATH = join(import.meta.dirname, '../../.cache/perf-test/lib/*');
/** Time for the client's JIT to warm up. It is not counted. */
const WARM_SECONDS = 3;
const PREFETCH = 1000;
let runs = 0;

/**
 * Runs PerfTest with persistent messages, confirms and durable queues. A message counts when it is both confirmed and
 * consumed.
 */
export async function amqpLoad(port: number, shape: AmqpShape, seconds: number): Promise<Outcome> {
  const { queues, bytes, unconfirmed } = shape;
  const url = `${trusted(port) ? 'amqps' : 'amqp'}://127.0.0.1:${port}`;
  const prefix = `bench-${runs++}-`;
  const names = Array.from({ length: queues }, (_, at) => `${prefix}${at + 1}`);
  const words = [
    ...['--queue-pattern', `${prefix}%d`, '--queue-pattern-from', 1, '--queue-pattern-to', queues],
    ...['--uri', url, '--producers', queues, '--consumers', queues, '--size', bytes],
    ...['--flag', 'persistent', '--auto-delete', 'false', '--confirm', unconfirmed, '--qos', PREFETCH],
    ...['--multi-ack-every', Math.min(100, unconfirmed), '--time', seconds + WARM_SECONDS],
  ];
  const java = ['-XX:+UseSerialGC', '-Duser.language=en', '-cp', CLASS_PATH, 'com.rabbitmq.perf.PerfTest'];
  const child = spawn('java', [...java, ...words.map(String)], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(child, 'close');
  const sums = { confirmed: 0, received: 0, seconds: 0, all: 0 };
  let before = 0;
  for await (const line of createInterface({ input: child.stdout })) {
    const figure = (name: string): number => Number(new RegExp(`${name}:? ([\\d.]+)`).exec(line)?.[1] ?? 0);
    const time = figure(', time');
    if (time === 0) continue;
    const lasted = time - before;
    before = time;
    sums.all += figure('received') * lasted;
    if (time < WARM_SECONDS + 0.5) continue;
    sums.confirmed += figure('confirmed') * lasted;
    sums.received += figure('received') * lasted;
    sums.seconds += lasted;
  }
  const [code] = await ended;
  if (code !== 0 || sums.received === 0)
    throw new Error(`PerfTest exited with code ${code} after receiving ${sums.received} messages`);
  await deleteQueues(url, port, names);
  // `amount` covers the whole run, as the broker's CPU time does. `seconds` is scaled so that amount / seconds is the
  // rate without the warm-up.
  const rate = Math.min(sums.confirmed, sums.received) / sums.seconds;
  return { amount: sums.all, seconds: sums.all / rate, latencies: new Latencies(), lost: 0 };
}

async function deleteQueues(url: string, port: number, names: readonly string[]): Promise<void> {
  const connection = await amqp.connect(url, trusted(port));
  const channel = await connection.createChannel();
  for (const name of names) await channel.deleteQueue(name);
  await connection.close();
}
