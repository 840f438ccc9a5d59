/**
 * `npm run bench -- later [--messages 1000000] [--rate 1000] [--seconds 10]`: schedules 100-byte messages with delays
 * of up to a year, and measures their memory and disk use and the restart time. With those pending, it measures how
 * late an MQTT subscriber receives `rate` other messages per second, and how long it takes to deliver a tenth of
 * `--messages` that are all due at once.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { RunningNode } from '@robustmq/server';
import mqtt from 'mqtt';
import { machineFacts } from '../support/machine.ts';
import { storageNode } from '../support/node.ts';

const MESSAGES_PER_REQUEST = 1000;
const YEAR_MS = 365 * 86_400_000;
const VALUE = 'v'.repeat(100);
const SETS = ['brokers.mqtt.enabled=true', 'brokers.mqtt.port=0'];

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '1000000' },
    rate: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '10' },
  },
});
const [count, rate, seconds] = [Number(values.messages), Number(values.rate), Number(values.seconds)];
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
let node: RunningNode = await storageNode(directory, SETS);
try {
  console.log(await machineFacts(directory));
  const longDelay = (): object => ({ delay: Math.round(YEAR_MS * (0.01 + 0.99 * Math.random())) });
  await schedule(MESSAGES_PER_REQUEST, longDelay);
  await restart(MESSAGES_PER_REQUEST);
  const before = await memory();
  const since = performance.now();
  await schedule(count - MESSAGES_PER_REQUEST, longDelay);
  console.log(`${count} scheduled over HTTP: ${perSecond(count, since)} a second`);
  console.log(await restart(count));
  const each = ((await memory()) - before) / (count - MESSAGES_PER_REQUEST);
  console.log(`each: ${each.toFixed(1)} bytes of memory, ${((await storedBytes()) / count).toFixed(0)} bytes on disk`);
  console.log(await lateness());
  console.log(await burst(Math.ceil(count / 10)));
} finally {
  await node.stop();
  await rm(directory, { recursive: true });
}

async function schedule(messages: number, when: () => object): Promise<void> {
  for (let from = 0; from < messages; from += MESSAGES_PER_REQUEST) {
    const length = Math.min(MESSAGES_PER_REQUEST, messages - from);
    const records = Array.from({ length }, (_, at) => ({ key: `order-${from + at}`, value: VALUE }));
    const answer = await fetch(`http://127.0.0.1:${portOf('admin')}/api/v1/topics/orders/later`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ ...when(), records }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(text);
  }
}

async function restart(waiting: number): Promise<string> {
  await node.stop();
  const since = performance.now();
  node = await storageNode(directory, SETS);
  const readyMs = performance.now() - since;
  while ((await metric('robust_later_waiting')) < waiting) await sleep(50);
  return `restart: ready after ${readyMs.toFixed(0)} ms, all delayed messages loaded after ${(performance.now() - since).toFixed(0)} ms`;
}

/**
 * Measures how late delayed messages are delivered. Each has a random due time, so they are not due in the order in
 * which they were sent.
 */
async function lateness(): Promise<string> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf('mqtt')}`, { protocolVersion: 5 });
  const late: number[] = [];
  client.on('message', (_topic, payload) => late.push(Date.now() - Number(payload)));
  await client.subscribeAsync('alarms/#', { qos: 0 });
  const total = rate * seconds;
  const start = Date.now() + 3000 + total / 2;
  for (let sent = 0; sent < total; sent += 100)
    await Promise.all(
      Array.from({ length: Math.min(100, total - sent) }, (_, at) => {
        const dueAt = `${start + Math.floor(Math.random() * seconds * 1000)}`;
        const properties = { userProperties: { 'robust.at': dueAt } };
        return client.publishAsync(`alarms/${sent + at}`, dueAt, { qos: 1, properties });
      }),
    );
  while (late.length < total) await sleep(100);
  await client.endAsync();
  late.sort((a, b) => a - b);
  const [least, median, p99, most] = [0, 0.5, 0.99, 1].map((share) => late[Math.floor(share * (total - 1))]);
  return `delivery lateness at ${rate} messages/s: min ${least} ms, median ${median} ms, p99 ${p99} ms, max ${most} ms`;
}

async function burst(messages: number): Promise<string> {
  const at = Date.now() + 2000 + Math.ceil(messages / 10);
  const delivered = await metric('robust_later_delivered_total');
  await schedule(messages, () => ({ at }));
  await sleep(at - Date.now());
  while ((await metric('robust_later_delivered_total')) < delivered + messages) await sleep(50);
  return `${messages} that are due at once: the last is delivered after ${Date.now() - at} ms`;
}

async function metric(name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${portOf('admin')}/metrics`)).text();
  return Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1] ?? 0);
}

async function storedBytes(): Promise<number> {
  const { storage } = node;
  const instances = await storage.placement.stored([await storage.internalTopic('__later')]);
  return instances.flatMap(({ shards }) => shards).reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Memory in use by the process, in bytes. Buffers are freed shortly after a garbage collection. */
async function memory(): Promise<number> {
  for (let round = 0; round < 3; round++) {
    await sleep(500);
    globalThis.gc?.();
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

function portOf(protocol: string): number | undefined {
  return node.listeners().find((listener) => listener.protocol === protocol)?.port;
}

function perSecond(done: number, since: number): number {
  return Math.round((done * 1000) / (performance.now() - since));
}
