import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import { expect, onTestFinished, test } from 'vitest';
import { formatRecord } from '../../brokers/kafka/test/offsets-topic/decode.ts';
import { connectKafka } from '../clients/access/kafka-client.ts';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { until } from '../support/wait.ts';

const GROUPS = Array.from({ length: 24 }, (_, i) => `group-${i}`);
const commitsAt = (offset: number): string[] => GROUPS.map((group) => `${group} orders-0 at ${offset}`);

test('a monitor reads every commit from __consumer_offsets through kill -9 of a node and its restart', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-offsets-'));
  const nodes = new ClusterNodes({ folder, sets: [] });
  onTestFinished(async () => {
    await nodes.kill();
    await rm(folder, { recursive: true, force: true });
  });
  await nodes.begin();
  await nodes.admin(1, 'POST', 'topics', { name: 'orders', settings: { shards: 1 } });

  const following = await monitor(nodes, 'following');
  await commitAll(nodes, [1, 2, 3], 1);
  await expect.poll(() => following).toEqual(expect.arrayContaining(commitsAt(1)));

  await nodes.node(3).kill();
  await commitAll(nodes, [1, 2], 2);
  await expect.poll(() => following, { timeout: 60_000 }).toEqual(expect.arrayContaining(commitsAt(2)));

  await nodes.start(3);
  const late = await monitor(nodes, 'late');
  await expect
    .poll(() => late, { timeout: 60_000 })
    .toEqual(expect.arrayContaining([...commitsAt(1), ...commitsAt(2)]));
}, 180_000);

/** @returns a list to which each record read is appended */
async function monitor(nodes: ClusterNodes, groupId: string): Promise<string[]> {
  const brokers = nodes.ids.map((id) => `127.0.0.1:${nodes.portsOf(id).kafka}`);
  const retry = { retries: 100, maxRetryTime: 500 };
  const kafka = new kafkajs.Kafka({ brokers, retry, logLevel: kafkajs.logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId, retry, maxWaitTimeInMs: 100 });
  onTestFinished(() => consumer.disconnect());
  const lines: string[] = [];
  await consumer.subscribe({ topic: '__consumer_offsets', fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage: async ({ message }) => void lines.push(formatRecord(message)) });
  return lines;
}

async function commitAll(nodes: ClusterNodes, alive: readonly number[], committedOffset: number): Promise<void> {
  const clients = new Map();
  for (const id of alive) clients.set(id, await connectKafka(nodes.portsOf(id), undefined));
  onTestFinished(() => {
    for (const client of clients.values()) client.close();
  });
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset }] }];
  for (const groupId of GROUPS)
    await until(`a commit of ${groupId}`, async () => {
      const { nodeId } = await clients.get(1).call('FindCoordinator', { key: groupId }, { version: 3 });
      return (await clients.get(nodeId)?.call('OffsetCommit', { groupId, topics })) !== undefined;
    });
}
