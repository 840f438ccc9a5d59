import { afterAll, beforeAll, test } from 'vitest';
import { LIFE_CYCLE_CASES } from '../../server/test/amqp/life-cycle-cases.ts';
import { type RabbitMq, startRabbitMq } from '../support/servers/rabbitmq.ts';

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
