/**
 * One measurement of test-broker.ts, as JSON. It uses the broker whose address is its argument, or else starts one
 * from the package that is installed in the working directory.
 */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import type { TestBroker } from '@robustmq/server/testing';
import kafkajs from 'kafkajs';

const topic = 'orders';
const times: Record<string, number> = {};
const given = process.argv.slice(2);
if (given.length > 0) await sendAndConsume(given);
else {
  const broker = await timed<TestBroker>('ready', () =>
    createRequire(resolve('package.json'))('robustmq/testing').startBroker({ topics: { [topic]: { shards: 3 } } }),
  );
  await sendAndConsume(broker.kafka.brokers);
  await timed('restart', () => broker.restart());
  await timed('stop', () => broker.stop());
}
console.log(JSON.stringify(times));

async function sendAndConsume(brokers: string[]): Promise<void> {
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: 'first' }] });
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 200 });
  await consumer.connect();
  await timed('first record', async () => {
    await consumer.subscribe({ topic, fromBeginning: true });
    await new Promise((received) => consumer.run({ eachMessage: async (record) => received(record) }));
  });
  await Promise.all([producer.disconnect(), consumer.disconnect()]);
}

async function timed<T>(step: string, run: () => Promise<T>): Promise<T> {
  const began = performance.now();
  const result = await run();
  times[step] = performance.now() - began;
  return result;
}
