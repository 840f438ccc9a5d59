import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { eventually } from '../support/wait.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-journal-'));
const nodes = new ClusterNodes({ folder, sets: ['engines.journal={use: journal}', 'defaults.engine=journal'] });

beforeAll(() => nodes.begin(), 120_000);

afterAll(async () => {
  await nodes.kill();
  await rm(folder, { recursive: true, force: true });
});

test('a journal topic loses nothing when its owner is killed twice in a row, and fails over within seconds', async () => {
  const brokers = nodes.ids.map((id) => `127.0.0.1:${nodes.node(id).ports.kafka}`);
  const kafka = new Kafka({
    clientId: 'c',
    brokers,
    logLevel: logLevel.NOTHING,
    retry: { retries: 60, maxRetryTime: 500 },
  });
  const [producer, admin] = [kafka.producer({ idempotent: true, maxInFlightRequests: 1 }), kafka.admin()];
  await Promise.all([producer.connect(), admin.connect()]);
  let sent = 0;
  const send = async (count) => {
    for (const until = sent + count; sent < until; sent++)
      await producer.send({ topic: 'orders', acks: -1, messages: [{ value: `${sent}` }] });
  };
  await send(200);
  for (let round = 0; round < 2; round++) {
    const { topics } = await admin.fetchTopicMetadata({ topics: ['orders'] });
    const owner = topics[0].partitions[0].leader;
    const killed = performance.now();
    await nodes.node(owner).kill();
    await send(1);
    expect(performance.now() - killed).toBeLessThan(30_000);
    await send(200);
    await nodes.start(owner);
  }
  const seen = [];
  const consumer = kafka.consumer({ groupId: 'g' });
  await consumer.connect();
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void seen.push(Number(message.value)) });
  await eventually(
    () => seen.length,
    (length) => length >= sent,
  );
  expect(seen).toEqual(Array.from({ length: sent }, (_, i) => i));
  await Promise.all([consumer.disconnect(), producer.disconnect(), admin.disconnect()]);
}, 200_000);
