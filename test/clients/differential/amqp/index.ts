/** AMQP 0-9-1 scenarios, compared with RabbitMQ. */
import { startRabbitMq } from '../../../support/servers/rabbitmq.ts';
import type { Protocol } from '../protocol.ts';
import { generate } from './generate.ts';
import { AFTER_FAULT, play } from './play.ts';
import type { Step } from './steps.ts';

export const protocol: Protocol<Step> = {
  name: 'amqp',
  sets: [],
  batchSize: 50,
  versions: ['3.10', '4.2'],
  startOriginal: (version: '3.10' | '4.2') => startRabbitMq({ version, withManagement: true }),
  generate,
  play,
  withoutRedelivery: (transcript) =>
    Object.fromEntries(
      Object.entries(transcript).map(([key, lines]) => [key, lines.map((line) => line.replace(AFTER_FAULT, ''))]),
    ),
};
