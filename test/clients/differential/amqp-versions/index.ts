/** AMQP 1.0 and 0-9-1 clients on the same queues, compared with RabbitMQ 4.2. */
import { startRabbitMq } from '../../../support/servers/rabbitmq.ts';
import type { Protocol } from '../protocol.ts';
import { generate, type Step } from './generate.ts';
import { play } from './play.ts';

export const protocol: Protocol<Step> = {
  name: 'amqp',
  sets: [],
  batchSize: 20,
  startOriginal: () => startRabbitMq({ version: '4.2' }),
  generate,
  play,
  withoutRedelivery: (transcript) => transcript,
};
