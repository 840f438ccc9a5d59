import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';
import { startEtcd } from '../../support/servers/etcd-server.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { eventually } from '../../support/wait.ts';

const BUCKET = 'mqtt-cluster';
const folder = await mkdtemp(join(tmpdir(), 'robust-mqtt-cluster-'));
const [etcd, minio] = await Promise.all([startEtcd(), startMinio()]);
const nodes = new Map();

beforeAll(async () => {
  await minio.createBucket(BUCKET);
  for (const id of [1, 2, 3]) await start(id);
}, 120_000);

afterAll(async () => {
  for (const node of nodes.values()) await node.kill();
  await Promise.all([etcd.stop(), minio.stop()]);
  await rm(folder, { recursive: true, force: true });
});

async function start(id) {
  const { endpoint, accessKeyId, secretAccessKey } = minio;
  const s3 = { use: 's3', bucket: BUCKET, endpoint, accessKeyId, secretAccessKey, flushIntervalMs: 20 };
  const node = new ServerProcess({
    data: join(folder, `${id}`),
    sets: [
      ...['meta.use=etcd', `meta.endpoints=[${etcd.endpoint}]`, `node.id=${id}`],
      ...[`engines.s3=${JSON.stringify(s3)}`, 'defaults.engine=s3'],
    ],
  });
  await node.ready();
  nodes.set(id, node);
}

/** Connects to node 2, and to node 3 if node 2 is down. */
async function connect(clientId) {
  const servers = [2, 3].map((id) => ({ host: '127.0.0.1', port: nodes.get(id).ports.mqtt, protocol: 'mqtt' }));
  const properties = { sessionExpiryInterval: 600 };
  const options = { clientId, clean: false, protocolVersion: 5, properties, reconnectPeriod: 100 };
  const client = await mqtt.connectAsync({ servers, ...options });
  client.on('error', () => {});
  return client;
}

test("each QoS 2 message is delivered once when the node that owns both clients' sessions is killed, and then the node they are connected to", async () => {
  // node 1 owns the broker state, because the others started later
  const [writer, reader] = [await connect('writer'), await connect('reader')];
  const seen = [];
  reader.on('message', (_topic, payload) => seen.push(Number(payload)));
  await reader.subscribeAsync('a', { qos: 2 });
  const publish = async (from, to) => {
    const published = [];
    for (let at = from; at < to; at++) published.push(writer.publishAsync('a', `${at}`, { qos: 2 }));
    await Promise.all(published);
  };
  await publish(0, 30);
  for (const victim of [1, 2]) {
    const published = publish(30 * victim, 30 * victim + 30);
    await nodes.get(victim).kill();
    await published;
  }
  await eventually(
    () => new Set(seen).size,
    (size) => size === 90,
  );
  expect(seen.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 90 }, (_, at) => at));
  await Promise.all([writer, reader].map((client) => client.endAsync(true)));
}, 300_000);
