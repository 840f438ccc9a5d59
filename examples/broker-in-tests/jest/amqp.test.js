const amqp = require('amqplib');
const { startBroker } = require('robustmq/testing');

let broker;
beforeAll(async () => {
  broker = await startBroker();
});
afterAll(() => broker.stop());

test('a job that a worker rejects is delivered again', async () => {
  const connection = await amqp.connect(broker.amqp.url);
  const channel = await connection.createChannel();
  await channel.assertQueue('jobs');
  channel.sendToQueue('jobs', Buffer.from('resize'));

  const again = await new Promise((resolve) =>
    channel.consume('jobs', (job) => (job.fields.redelivered ? resolve(job) : channel.nack(job))),
  );
  await connection.close();
  expect(String(again.content)).toBe('resize');
});
