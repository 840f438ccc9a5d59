import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';
import { startEtcd } from '../../support/servers/etcd-server.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { eventually } from '../../support/wait.ts';

const run = promisify(execFile);
const BUCKET = 'two-nodes';

const folder = await mkdtemp(join(tmpdir(), 'robust-two-'));
const [etcd, minio] = await Promise.all([startEtcd(), startMinio()]);
const nodes = new Map();

beforeAll(async () => {
  await minio.createBucket(BUCKET);
  await start(1);
  await start(2);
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
    ports: nodes.get(id)?.ports,
    sets: [
      ...['meta.use=etcd', `meta.endpoints=[${etcd.endpoint}]`, `node.id=${id}`],
      ...[`engines.s3=${JSON.stringify(s3)}`, 'defaults.engine=s3', 'defaults.shards=4'],
    ],
  });
  await node.ready();
  nodes.set(id, node);
}

const kcat = async (words, input) => {
  const brokers = [...nodes.values()].map(({ ports }) => `127.0.0.1:${ports.kafka}`).join();
  const running = run('kcat', ['-b', brokers, ...words]);
  running.child.stdin?.end(input);
  return (await running).stdout;
};

test('two nodes on one etcd share topics in a bucket; the owner of the first partition is killed, and the other continues', async () => {
  const brokers = [...nodes.values()].map(({ ports }) => `127.0.0.1:${ports.kafka}`);
  const kafka = new Kafka({ clientId: 'c', brokers, logLevel: logLevel.NOTHING, retry: { retries: 40 } });
  const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: 'g', sessionTimeout: 6000 })];
  await producer.connect();
  const send = (from, to) =>
    producer.send({
      topic: 'orders',
      messages: Array.from({ length: to - from }, (_, i) => ({ value: `${from + i}` })),
    });
  await send(0, 100);
  const [{ leader }] = JSON.parse(await kcat(['-L', '-J', '-t', 'orders'])).topics[0].partitions;

  const seen = [];
  await consumer.connect();
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void seen.push(Number(message.value)) });
  await eventually(
    () => new Set(seen).size,
    (size) => size === 100,
  );
  await nodes.get(leader).kill();
  await send(100, 200);
  await eventually(
    () => new Set(seen).size,
    (size) => size === 200,
  );
  await start(leader);
  await send(200, 300);
  const all = (await kcat(['-C', '-q', '-e', '-o', 'beginning', '-t', 'orders'])).trim().split('\n').map(Number);
  expect(all.sort((a, b) => a - b)).toEqual(Array.from({ length: 300 }, (_, i) => i));
  await Promise.all([consumer.disconnect(), producer.disconnect()]);
}, 300_000);

test("MQTT messages published on one node reach subscribers on the other, even after the publisher's node is killed and restarted", async () => {
  const connect = async (id) => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${nodes.get(id).ports.mqtt}`);
    // Ignore connection errors: the client reconnects after its node is killed.
    client.on('error', () => {});
    return client;
  };
  const [publisher, subscriber] = [await connect(1), await connect(2)];
  const seen = [];
  subscriber.on('message', (_topic, payload) => seen.push(Number(payload)));
  await subscriber.subscribeAsync('news/#', { qos: 1 });
  const publish = async (from, to) => {
    for (let i = from; i < to; i++) await publisher.publishAsync(`news/${i % 7}`, `${i}`, { qos: 1 });
  };
  const until = (count) =>
    eventually(
      () => new Set(seen).size,
      (size) => size === count,
    );
  await publish(0, 50);
  await until(50);
  await nodes.get(1).kill();
  await start(1);
  await publish(50, 100);
  await until(100);
  await Promise.all([publisher, subscriber].map((client) => client.endAsync(true)));
}, 300_000);
