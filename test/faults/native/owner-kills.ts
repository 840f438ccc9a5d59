import { Kafka, logLevel } from 'kafkajs';
import { expect } from 'vitest';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { eventually } from '../../support/wait.ts';

/**
 * Kills a topic's owner twice, and sends `count` records before and after each kill. Asserts that writes resume within
 * 30 seconds, and that every record is read once, in order.
 */
export async function expectSurvivesOwnerKills(nodes: ClusterNodes, count: number): Promise<void> {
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
  const send = async (records: number) => {
    for (const until = sent + records; sent < until; sent++)
      await producer.send({ topic: 'orders', acks: -1, messages: [{ value: `${sent}` }] });
  };
  await send(count);
  for (let round = 0; round < 2; round++) {
    const { topics } = await admin.fetchTopicMetadata({ topics: ['orders'] });
    const owner = topics[0].partitions[0].leader;
    const killed = performance.now();
    await nodes.node(owner).kill();
    await send(1);
    expect(performance.now() - killed).toBeLessThan(30_000);
    await send(count);
    await nodes.start(owner);
  }
  const seen: number[] = [];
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
}
