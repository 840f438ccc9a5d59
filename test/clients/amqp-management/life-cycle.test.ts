import { afterAll, beforeAll, expect, test } from 'vitest';
import { channelOn, POLL_OPTIONS, send } from '../../../server/test/protocols/amqp/clients.ts';
import { LIFE_CYCLE_CASES } from '../../../server/test/protocols/amqp/life-cycle-cases.ts';
import { type RabbitMq, startRabbitMq } from '../../support/servers/rabbitmq.ts';

let rabbit: RabbitMq;
beforeAll(async () => {
  rabbit = await startRabbitMq({ version: '4.2', withManagement: true, withMqtt: true });
}, 300_000);
afterAll(() => rabbit?.stop());

test.each(Object.entries(LIFE_CYCLE_CASES))(
  'RabbitMQ 4.2: %s',
  (_, check) => {
    const ports = { amqp: rabbit.port, mqtt: rabbit.mqttPort, admin: rabbit.managementPort };
    return check({ listeners: () => Object.entries(ports).map(([protocol, port]) => ({ protocol, port })) });
  },
  120_000,
);

test('RabbitMQ 4.2: a restart duplicates an at-least-once dead letter that waits for another target', async () => {
  const node = { listeners: () => [{ protocol: 'amqp', port: rabbit.port }] };
  let channel = await channelOn(node);
  const overflow = { 'x-overflow': 'reject-publish' };
  await channel.assertExchange('both', 'fanout');
  for (const [queue, maxLength] of Object.entries({ refusing: 0, accepting: 9 })) {
    await channel.assertQueue(queue, { maxLength, arguments: overflow });
    await channel.bindQueue(queue, 'both', '');
  }
  await channel.assertQueue('source', {
    messageTtl: 1,
    deadLetterExchange: 'both',
    arguments: { ...overflow, 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once' },
  });
  await send(channel, '', 'source', 'x', { persistent: true });
  const copies = async () => (await channel.checkQueue('accepting')).messageCount;
  await expect.poll(copies, POLL_OPTIONS).toBe(1);
  await rabbit.restart();
  channel = await channelOn(node);
  await expect.poll(copies, POLL_OPTIONS).toBe(2);
}, 180_000);
