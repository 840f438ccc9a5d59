/**
 * `npm run bench -- retained [--names 1000000]`: publishes a retained message to each of `--names` topic names.
 * Measures the time to publish them and until the last can be found, their memory use, the same after a restart, and
 * then lookups. The longest event loop turn is measured in CPU time.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { TopicMapping, TopicRouter, toRecord } from '@robustmq/broker-common/internal/mqtt';
import { encodeBatch, noopMetrics, type RecordToWrite, silentLogger, systemClock } from '@robustmq/core';
import type { RunningNode } from '@robustmq/server';
import { RetainedMessages } from '../../brokers/mqtt/src/retained/retained-messages.ts';
import { machineFacts } from '../support/machine.ts';
import { storageNode } from '../support/node.ts';
import { longestTurns } from '../support/turns.ts';

const MESSAGES_PER_BATCH = 200;
const { values } = parseArgs({ options: { names: { type: 'string', default: '1000000' } } });
const count = Number(values.names);
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const turns = longestTurns();
try {
  console.log(await machineFacts(directory));
  let node = await storageNode(directory);
  let retained: RetainedMessages | undefined = await open(node);
  const since = performance.now();
  await publish(node, retained);
  console.log(`${count} published: ${(performance.now() - since).toFixed(0)} ms`);
  await step('all of them copied', () => matchCount(retained, nameOf(count - 1)));
  await retained.close();
  await node.stop();
  node = await storageNode(directory);
  retained = await open(node);
  await step('read after a restart', () => matchCount(retained, nameOf(0)));
  for (const filter of [nameOf(7), 'site-1/building-1/+/temperature', '+/+/device-123/#', '#'])
    for (const _ of [1, 2]) await step(filter, () => matchCount(retained, filter));
  const names = retained.count;
  const held = memory();
  await retained.close();
  retained = undefined;
  // let operations that still wait on the log finish
  await new Promise((resolve) => setTimeout(resolve, 100));
  console.log(`${names} names in ${((held - memory()) / 1e6).toFixed(0)} MB`);
  await node.stop();
} finally {
  turns.stop();
  await rm(directory, { recursive: true });
}

function nameOf(number: number): string {
  return `site-${number % 10}/building-${number % 100}/device-${number}/temperature`;
}

function open({ storage }: RunningNode): Promise<RetainedMessages> {
  const mapping = new TopicMapping([], 'mqtt');
  return RetainedMessages.open({ storage, mapping, clock: systemClock, logger: silentLogger, metrics: noopMetrics });
}

async function publish({ storage }: RunningNode, messages: RetainedMessages): Promise<void> {
  const router = new TopicRouter(storage, new TopicMapping([], 'mqtt'));
  const { topic, destination } = await router.route(nameOf(0));
  await messages.enroll(topic);
  for (let number = 0; number < count;) {
    const batch: RecordToWrite[] = [];
    for (; batch.length < MESSAGES_PER_BATCH && number < count; number++) {
      const name = nameOf(number);
      const payload = Buffer.from(`{"value":${number}}`);
      const message = { topic: name, payload, qos: 1, retain: true, timestamp: Date.now(), properties: {} } as const;
      batch.push(toRecord(message, { ...destination, key: name }));
    }
    const shard = storage.shard(topic, 0);
    for (let credit = shard.ready(0); credit !== undefined; credit = shard.ready(0)) await credit;
    await shard.append([encodeBatch(batch)]);
  }
}

async function matchCount(messages: RetainedMessages, filter: string): Promise<number> {
  let sum = 0;
  for await (const some of messages.find(filter)) sum += some.length;
  return sum;
}

async function step(name: string, work: () => Promise<number>): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
  await turns.take();
  const since = performance.now();
  const found = await work();
  const ms = performance.now() - since;
  const turn = await turns.take();
  const longest = `longest turn ${turn.all.toFixed(1)} ms, ${turn.work.toFixed(1)} ms without garbage collection`;
  console.log(`${name}: ${ms.toFixed(1)} ms, ${found} found; ${longest}`);
}

/** Memory in use, in bytes. */
function memory(): number {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
