import { type EachMessagePayload, Kafka, logLevel } from 'kafkajs';
import { startBroker } from 'robustmq/testing';
import { expect, test } from 'vitest';

test('a consumer group receives an order', async () => {
  await using broker = await startBroker({ topics: { orders: { shards: 3 } } });
  const kafka = new Kafka({ brokers: broker.kafka.brokers, logLevel: logLevel.ERROR });

  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: 'orders', messages: [{ key: 'ada', value: 'one book' }] });
  await producer.disconnect();
  expect(await broker.records('orders')).toMatchObject([{ key: 'ada', value: 'one book' }]);

  // kafkajs waits for its last fetch when it disconnects, by default for up to five seconds
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 50 });
  await consumer.connect();
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  const { message } = await new Promise<EachMessagePayload>((resolve) =>
    consumer.run({ eachMessage: async (each) => resolve(each) }),
  );
  await consumer.disconnect();
  expect(String(message.value)).toBe('one book');
});
