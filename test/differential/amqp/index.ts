/** AMQP 0-9-1 scenarios, compared with RabbitMQ's classic queues. */
import { startRabbitMq } from '../../support/servers/rabbitmq.ts';
import type { Protocol } from '../protocol.ts';
import { generate } from './generate.ts';
import { AFTER_FAULT, play } from './play.ts';
import type { Step } from './steps.ts';

export const protocol: Protocol<Step> = {
  name: 'amqp',
  sets: [],
  batchSize: 100,
  startOriginal: () => startRabbitMq(),
  generate,
  play,
  withoutRedelivery: (transcript) =>
    Object.fromEntries(
      Object.entries(transcript).map(([key, lines]) => [key, lines.map((line) => line.replace(AFTER_FAULT, ''))]),
    ),
};
