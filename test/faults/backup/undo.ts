/**
 * `npm test -- undo [TOPIC...]`: on three nodes with MinIO, each kind of topic is deleted and has its retention
 * lowered, and both are undone, under clients that never stop. The nodes' logs are kept in `.cache/undo`.
 */
import assert from 'node:assert/strict';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startJava } from '../../clients/kafka-clients/clients.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { until } from '../../support/wait.ts';
import { amqpClients, type Clients, javaClients, mqttClients } from './undo-clients.ts';

interface Kind {
  /** Of `topic create`, unless a client creates the topic. */
  readonly flags?: readonly string[];
  /** The messages that a reader holds when its queue is deleted. Their acknowledgement comes too late. */
  readonly inFlight?: number;
  start(topic: string): Promise<Clients>;
}

const KINDS: Record<string, Kind> = {
  journal: { flags: [], start: (topic) => javaClients(nodes, topic, 'classic') },
  local: { flags: ['--engine', 'local'], start: (topic) => javaClients(nodes, topic, 'consumer') },
  bucket: { flags: ['--engine', 'lake'], start: (topic) => javaClients(nodes, topic, 'consumer') },
  archived: {
    flags: ['--archive-to', 'lake', '--archive-within', '5s'],
    start: (topic) => javaClients(nodes, topic, 'classic'),
  },
  devices: { start: (topic) => mqttClients(nodes, topic) },
  jobs: { inFlight: 1, start: (topic) => amqpClients(nodes, topic) },
};
/** How long each mistake goes unnoticed. */
const UNNOTICED_MS = 8000;

const folder = join(import.meta.dirname, '../../../.cache/undo');
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });
const minio = await startMinio();
const { endpoint, region, accessKeyId, secretAccessKey } = minio;
const bucketOf = (bucket: string) => ({ use: 's3', bucket, endpoint, region, accessKeyId, secretAccessKey });
const sets = [
  ...['backup', 'lake'].map((name) => `engines.${name}=${JSON.stringify(bucketOf(name))}`),
  'snapshots={engine: backup, every: 1m, keep: 7d}',
  'storage={maintenanceIntervalMs: 1s, manifestIntervalMs: 2s}',
  'brokers.mqtt.mappings=[{match: "devices/#", topic: devices, shards: 3}]',
];
const nodes = new ClusterNodes({ folder, sets, amqp: true, startMs: 180_000 });
const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(KINDS);
try {
  for (const bucket of ['backup', 'lake']) await minio.createBucket(bucket);
  await nodes.begin();
  for (const topic of wanted) await undoMistakes(topic, KINDS[topic]);
  console.log('passed');
} finally {
  await Promise.all([nodes.close(), minio.stop()]);
}

async function undoMistakes(topic: string, { flags, inFlight = 0, start }: Kind): Promise<void> {
  if (flags) await nodes.command(1, 'topic', 'create', topic, '--shards', '3', ...flags);
  const clients = await start(topic);
  try {
    await until('the first messages', async () => (await clients.report()).read.length > 30);
    const lower = ['alter', topic, '--retention', '3s', '--segment-time', '1s', '--yes'];
    for (const mistake of [['delete', topic], lower]) {
      await nodes.command(1, 'topic', ...mistake);
      await sleep(UNNOTICED_MS);
      console.log((await nodes.command(2, 'topic', 'restore', topic)).trim());
      await expectAllRead(clients, (await clients.report()).acknowledged.length + 100, inFlight);
    }
    const { acknowledged, errors } = await clients.report();
    if (flags) await expectStored(topic, [...acknowledged]);
    console.log(
      `${topic}: ${acknowledged.length} acknowledged and read; errors: ${[...new Set(errors)].join('; ') || 'none'}\n`,
    );
  } finally {
    await clients.end();
  }
}

async function expectAllRead(clients: Clients, count: number, inFlight: number): Promise<void> {
  await until(`${count} acknowledged messages to be read`, async () => {
    const { acknowledged, read, errors } = await clients.report();
    const missing = new Set(acknowledged.slice(0, count)).difference(new Set(read));
    const state = `${acknowledged.length} acknowledged; missing ${[...missing]}; errors ${[...new Set(errors)]}`;
    return (acknowledged.length >= count && missing.size === 0) || state;
  });
  const { read } = await clients.report();
  const again = read.length - new Set(read).size;
  assert(again <= inFlight, `${again} messages were delivered again`);
}

/** A new group reads the whole topic. */
async function expectStored(topic: string, expected: readonly string[]): Promise<void> {
  const reader = startJava(`127.0.0.1:${nodes.portsOf(3).kafka}`);
  const missing = new Set(expected);
  try {
    await reader.do('join', { group: `${topic}-new`, topic, protocol: 'consumer' });
    await until('a new group to read everything', async () => {
      for (const value of (await reader.do('read', { ms: 500 })) as string[]) missing.delete(value);
      return missing.size === 0 || `${missing.size} are missing`;
    });
  } finally {
    await reader.end();
  }
}
