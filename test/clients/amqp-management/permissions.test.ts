import { expect, onTestFinished, test } from 'vitest';
import { wrongDecisions } from '../../../server/test/protocols/amqp/permission-cases.ts';
import { startRabbitMq } from '../../support/servers/rabbitmq.ts';

test('RabbitMQ 4.2 decides the cases for permissions and tags as they expect', { timeout: 300_000 }, async () => {
  const rabbit = await startRabbitMq({ version: '4.2', withManagement: true });
  onTestFinished(() => rabbit.stop());
  expect(await wrongDecisions({ port: rabbit.port, url: `http://127.0.0.1:${rabbit.managementPort}` })).toEqual([]);
});
