import type { Broker } from '../amqp-clients/broker.ts';

export interface Exception {
  /** Why our node does not pass it. */
  readonly reason: string;
  /** What Debian's RabbitMQ does: `AMQP=rabbitmq npm test -- amqp-suites` tells. */
  readonly rabbitmq: 'passes' | 'fails';
}

/**
 * The tests of a client for Go. tools/install/amqp-suites.sh builds them as NAME, and lists those that need a broker in
 * NAME.names.
 */
export interface Suite {
  readonly name: string;
  /** Debian's RabbitMQ is not asked: it has AMQP 1.0 only as an old plug-in. */
  readonly isForNodeOnly?: true;
  /** Tells them where the broker is. */
  env(broker: Broker): Readonly<Record<string, string>>;
  /** How many run side by side. */
  readonly atOnce: number;
  /** Tests that need what another has left in a queue. */
  readonly last?: readonly string[];
  /** Tests that do not pass here. One that passes has to leave the list. */
  readonly exceptions: Readonly<Record<string, Exception>>;
}

export const SUITES: readonly Suite[] = [
  {
    name: 'amqp091-go',
    env: ({ port, managementPort }) => ({
      AMQP_URL: `amqp://guest:guest@127.0.0.1:${port}/`,
      MANAGEMENT_URL: `http://127.0.0.1:${managementPort}`,
    }),
    // those of recovery wait for most of their time
    atOnce: 20,
    last: ['TestIntegrationGetEmpty'],
    exceptions: {
      TestConnection_Close_WhenMemoryAlarmIsActive: {
        reason: 'it skips itself: it raises a memory alarm with rabbitmqctl, which speaks to Erlang nodes only',
        rabbitmq: 'fails',
      },
    },
  },
  {
    name: 'go-amqp',
    isForNodeOnly: true,
    env: ({ port }) => ({ AMQP_BROKER_ADDR: `amqp://127.0.0.1:${port}` }),
    // they give each step a second
    atOnce: 3,
    exceptions: {},
  },
];
