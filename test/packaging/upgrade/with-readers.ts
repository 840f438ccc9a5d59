/**
 * An upgraded node wants to delete records, and asks nodes of the last release what their readers are owed. They cannot
 * tell, so it must wait until they are upgraded too. The questions must not disturb their clients.
 */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { bridgesSetting } from '../../support/bridge-site.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { scriptedBroker } from '../../support/scripted-mqtt-broker.ts';
import { BIN } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease, START_TIMEOUT_MS } from './release.ts';

type LogLine = Readonly<Record<'level' | 'time' | 'msg', string> & { lastAt?: string }>;

const [OLD, NEW] = [1, 3];
const WORK_TOPIC = 'work';
const SESSION = { clean: false, reconnectPeriod: 0 };
const QUESTIONS = 10;

const bin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-readers-'));
const hub = await scriptedBroker();
const sets = [
  'storage.internalShards=1',
  'storage.maintenanceIntervalMs=200ms',
  'topics=[{"match":"mqtt","shards":1}]',
  'log.format=json',
  'brokers.amqp.keepAcknowledgedMs=0',
  bridgesSetting([{ name: 'hub', address: hub.address, topics: [{ pattern: 'commands', direction: 'out' }] }]),
];
const nodes = new ClusterNodes({ folder, sets, bin, amqp: true, startMs: START_TIMEOUT_MS });
try {
  await nodes.begin();
  await stop(NEW);
  await askOldNodes();
  console.log('  the upgraded node waits, and the clients of the old nodes notice nothing');
  for (const id of nodes.others(NEW)) await stop(id).then(() => startUpgraded(id));
  for (const topic of ['mqtt', WORK_TOPIC]) await until(`${topic} to be freed`, async () => (await startOf(topic)) > 0);
  console.log('ok: deletion waits for the readers on old nodes, and continues after the upgrade');
} catch (error) {
  console.error(`Last log lines:\n${nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
await nodes.close();
hub.close();
if (process.exitCode === undefined) await rm(folder, { recursive: true });
process.exit();

async function stop(id: number): Promise<void> {
  await nodes.command(id, 'cluster', 'drain', `${id}`);
  await nodes.stop(id);
}

async function startUpgraded(id: number): Promise<void> {
  nodes.install(id, BIN);
  await nodes.start(id, [], ['log.level=debug']);
  await nodes.allUp();
}

/** The readers begin while the third node is down, so that old nodes coordinate them. */
async function askOldNodes(): Promise<void> {
  const ports = nodes.portsOf(OLD);
  const device = (clientId: string) => mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, { ...SESSION, clientId });
  const sleeper = await device('sleeper');
  await sleeper.subscribeAsync('commands', { qos: 1 });
  await sleeper.endAsync();
  const sender = await device('sender');
  await until('the bridge to connect', () => hub.received('connect').length > 0);
  await sender.publishAsync('commands', 'first', { qos: 1 });
  const job = await receiveJob();
  const group = await joinGroup(ports.kafka);
  const amqp = await connect(`amqp://127.0.0.1:${ports.amqp}`);
  // after a failure, the nodes are killed
  amqp.on('error', () => {});
  const channel = await amqp.createConfirmChannel();
  await channel.assertQueue(WORK_TOPIC);
  await startUpgraded(NEW);
  for (const topic of ['mqtt', WORK_TOPIC]) await nodes.move(topic, 0, NEW);
  await served('settled');
  const before = { ...group.counts, bridges: hub.received('connect').length, at: new Date().toISOString() };

  await nodes.admin(NEW, 'PATCH', 'topics/mqtt', { settings: { retention: { ms: '1s' } } });
  channel.sendToQueue(WORK_TOPIC, Buffer.from('done'), { persistent: true });
  await channel.waitForConfirms();
  await until('the job', async () => (await channel.get(WORK_TOPIC, { noAck: true })) !== false);
  await until(`${QUESTIONS} unanswered questions`, async () => {
    const waits = (await logOf(NEW)).filter(({ msg }) => msg === 'retention waits until all readers have answered');
    return waits.length >= QUESTIONS || `${waits.length}`;
  });
  // only a work queue asks consumer groups
  await until('the work queue to ask', async () =>
    (await logOf(NEW)).some(({ msg }) => msg.startsWith('cannot remove the acknowledged messages')),
  );

  assert.deepEqual([await startOf('mqtt'), await startOf(WORK_TOPIC)], [0, 0]);
  await served('asked');
  assert.deepEqual([group.counts.joins, hub.received('connect').length], [before.joins, before.bridges]);
  for (const id of nodes.others(NEW)) assert.deepEqual(await complaintsOf(id, before.at), []);
  const settled = await nodes.admin(OLD, 'POST', 'queues/workers/settle', { receipts: [job], outcome: 'accept' });
  assert.ok(!settled.includes(job), settled);
  const woken = mqtt.connect(`mqtt://127.0.0.1:${ports.mqtt}`, { ...SESSION, clientId: 'sleeper' });
  const received: string[] = [];
  woken.on('message', (_, payload) => received.push(String(payload)));
  await until('the sleeper to get all', () => received.join() === 'first,settled,asked' || received.join());
  await Promise.all([woken.endAsync(), sender.endAsync(), group.leave(), amqp.close()]);

  async function served(text: string): Promise<void> {
    await sender.publishAsync('commands', text, { qos: 1 });
    await until(
      `the bridge and the group to get "${text}"`,
      () => hub.accepted.includes(text) && group.values.has(text),
    );
  }
}

/** @returns its receipt */
async function receiveJob(): Promise<string> {
  const request = { topic: 'mqtt', max: 1, waitMs: 15_000 };
  await nodes.command(OLD, 'queue', 'set', 'workers', '--from', 'earliest', '--visibility', '10m');
  return JSON.parse(await nodes.admin(OLD, 'POST', 'queues/workers/receive', request)).messages[0].receipt;
}

async function joinGroup(port: number) {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: 'watchers', maxWaitTimeInMs: 100, heartbeatInterval: 200 });
  const [counts, values] = [{ joins: 0 }, new Set<string>()];
  consumer.on(consumer.events.GROUP_JOIN, () => counts.joins++);
  await consumer.subscribe({ topic: 'mqtt', fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void values.add(String(message.value)) });
  return { counts, values, leave: () => consumer.disconnect() };
}

async function startOf(topic: string): Promise<number> {
  const wire = await KafkaWire.open(await nodes.portOf(topic, 0), 20_000);
  return (await wire.listOffset(topic, 0, -2).finally(() => wire.close())).offset;
}

/** A line that only counts repetitions has the time of the last one in `lastAt`. */
async function complaintsOf(id: number, since: string): Promise<LogLine[]> {
  const lines = await logOf(id);
  return lines.filter(({ level, time, lastAt = time }) => lastAt >= since && (level === 'warn' || level === 'error'));
}

async function logOf(id: number): Promise<LogLine[]> {
  const lines = (await readFile(join(folder, `${id}.log`), 'utf8')).split('\n');
  return lines.flatMap((line) => (line.startsWith('{') ? JSON.parse(line) : []));
}
