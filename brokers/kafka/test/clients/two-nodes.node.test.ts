import { Kafka, logLevel } from 'kafkajs';
import { afterEach, expect, it } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { runBrokerOver } from '../support/run-broker.ts';

const nodes = new Nodes();
const brokers = new Map();
afterEach(async () => {
  for (const { broker } of brokers.values()) await broker.close();
  await nodes.close();
});

async function start(id) {
  const { storage } = await nodes.start(id);
  const running = await runBrokerOver(storage, {}, { node: { id, clusterId: 'two' } });
  await storage.announce(running.broker.listeners());
  brokers.set(id, running);
  return running;
}

async function stop(id) {
  await brokers.get(id).broker.close();
  brokers.delete(id);
  await nodes.stop(id);
}

it('a Kafka client finds partition leaders and its coordinator on two nodes, and continues when one stops', async () => {
  const [one, two] = [await start(1), await start(2)];
  await expect
    .poll(() => one.storage.placement.nodes().flatMap(({ listeners }) => Object.keys(listeners)))
    .toHaveLength(2);
  const kafka = new Kafka({
    clientId: 'c',
    brokers: [one.address, two.address],
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 50, retries: 30 },
  });
  const admin = kafka.admin();
  await admin.connect();
  const onDisk = { topic: 't', replicationFactor: 3, configEntries: [{ name: 'robustmq.engine', value: 'disk' }] };
  await expect(admin.createTopics({ topics: [onDisk] })).rejects.toMatchObject({
    errors: [{ type: 'INVALID_REPLICATION_FACTOR' }],
  });
  const replicated = { replicationFactor: 3, configEntries: [{ name: 'min.insync.replicas', value: '2' }] };
  await admin.createTopics({ topics: [{ topic: 't', numPartitions: 6, ...replicated }], waitForLeaders: true });
  const { topics } = await admin.fetchTopicMetadata({ topics: ['t'] });
  expect(new Set(topics[0].partitions.map(({ leader }) => leader))).toEqual(new Set([1, 2]));
  expect((await admin.describeCluster()).brokers).toHaveLength(2);

  const producer = kafka.producer();
  await producer.connect();
  const send = (from, to) =>
    Promise.all(
      Array.from({ length: to - from }, (_, i) =>
        producer.send({ topic: 't', messages: [{ value: `${from + i}`, partition: (from + i) % 6 }] }),
      ),
    );
  const consumer = kafka.consumer({ groupId: 'g', heartbeatInterval: 200, sessionTimeout: 6000, maxWaitTimeInMs: 100 });
  const seen = new Set();
  await consumer.connect();
  await consumer.subscribe({ topics: ['t'], fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void seen.add(String(message.value)) });
  await send(0, 30);
  await expect.poll(() => seen.size, { timeout: 20_000 }).toBe(30);

  await stop(1);
  await send(30, 60);
  await expect.poll(() => seen.size, { timeout: 40_000 }).toBe(60);
  await Promise.all([consumer.disconnect(), producer.disconnect(), admin.disconnect()]);
});
