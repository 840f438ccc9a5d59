import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { eventually } from '../../support/wait.ts';

const BUCKET = 'three-nodes';
const folder = await mkdtemp(join(tmpdir(), 'robust-three-'));
const tokenFile = join(folder, 'token');
const minio = await startMinio();
const nodes = new Map();
const metaPorts = new Map();

beforeAll(async () => {
  await writeFile(tokenFile, 'a secret of three nodes');
  await minio.createBucket(BUCKET);
  for (const id of [1, 2, 3]) metaPorts.set(id, await freePort());
  await start(1, ['--cluster', 'init', '--token-file', tokenFile]);
  const join = ['--join', `127.0.0.1:${metaPorts.get(1)}`, '--token-file', tokenFile];
  await Promise.all([start(2, join), start(3, join)]);
}, 240_000);

afterAll(async () => {
  for (const node of nodes.values()) await node.kill();
  await minio.stop();
  await rm(folder, { recursive: true, force: true });
});

async function start(id, flags = []) {
  const { endpoint, accessKeyId, secretAccessKey } = minio;
  const s3 = { use: 's3', bucket: BUCKET, endpoint, accessKeyId, secretAccessKey, flushIntervalMs: 20 };
  const node = new ServerProcess({
    flags,
    data: join(folder, `${id}`),
    ports: nodes.get(id)?.ports,
    sets: [
      ...[`node.id=${id}`, `meta.port=${metaPorts.get(id)}`],
      ...[`engines.s3=${JSON.stringify(s3)}`, 'defaults.engine=s3', 'defaults.shards=6'],
    ],
  });
  await node.ready();
  nodes.set(id, node);
}

/** The members of Meta as a node sees them. */
async function members(id) {
  const answer = await fetch(`http://127.0.0.1:${nodes.get(id).ports.admin}/api/v1/cluster`);
  return (await answer.json()).meta;
}

test('three nodes form a cluster without external services: the Meta leader is killed, the others continue, and it rejoins', async () => {
  await eventually(
    () => members(3),
    (meta) => meta?.members.filter(({ isVoter }) => isVoter).length === 3,
  );
  const brokers = [...nodes.values()].map(({ ports }) => `127.0.0.1:${ports.kafka}`);
  const kafka = new Kafka({ clientId: 'c', brokers, logLevel: logLevel.NOTHING, retry: { retries: 40 } });
  const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: 'g', sessionTimeout: 6000 })];
  await producer.connect();
  const send = (from, to) => {
    const messages = Array.from({ length: to - from }, (_, i) => ({ value: `${from + i}` }));
    return producer.send({ topic: 'orders', messages });
  };
  const seen = [];
  const untilSeen = (count) =>
    eventually(
      () => new Set(seen).size,
      (size) => size === count,
    );
  await send(0, 100);
  await consumer.connect();
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void seen.push(Number(message.value)) });
  await untilSeen(100);

  const { leader } = await members(1);
  await nodes.get(leader).kill();
  await send(100, 200);
  await untilSeen(200);
  await start(leader); // without cluster flags
  await eventually(
    () => members(leader),
    (meta) => meta?.leader > 0 && meta.leader !== leader,
  );
  await send(200, 300);
  await untilSeen(300);
  expect(seen.filter((value, at) => seen.indexOf(value) === at).sort((a, b) => a - b)).toEqual(
    Array.from({ length: 300 }, (_, i) => i),
  );
  await Promise.all([consumer.disconnect(), producer.disconnect()]);
}, 300_000);
