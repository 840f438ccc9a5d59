const { Kafka, logLevel } = require('kafkajs');
const { startBroker } = require('robustmq/testing');

jest.useFakeTimers();

let broker;
beforeAll(async () => {
  broker = await startBroker({ topics: { reminders: {} } });
});
afterAll(() => broker.stop());

test('a reminder is sent after an hour, and survives a restart', async () => {
  const producer = new Kafka({ brokers: broker.kafka.brokers, logLevel: logLevel.ERROR }).producer();
  const sent = new Promise((resolve) => setTimeout(resolve, 3_600_000)).then(async () => {
    await producer.connect();
    await producer.send({ topic: 'reminders', messages: [{ value: 'pay' }] });
    await producer.disconnect();
  });
  expect(await broker.records('reminders')).toStrictEqual([]);

  jest.advanceTimersByTime(3_600_000);
  await sent;
  await broker.restart();
  expect(await broker.records('reminders')).toStrictEqual([
    { shard: 0, offset: 0, timestamp: Date.now(), key: null, value: 'pay' },
  ]);
});
