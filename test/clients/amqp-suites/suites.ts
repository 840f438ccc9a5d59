import type { Broker } from '../amqp-clients/broker.ts';

export interface Exception {
  /** Why our node does not pass the test. */
  readonly reason: string;
  /** The result on Debian's RabbitMQ, from `AMQP=rabbitmq npm test -- amqp-suites`. */
  readonly rabbitmq: 'passes' | 'fails';
}

/**
 * The test suite of a Go client. tools/install/amqp-suites.sh builds it as a binary called NAME, and lists the tests
 * that need a broker in NAME.names.
 */
export interface Suite {
  readonly name: string;
  /** Not run against Debian's RabbitMQ, which supports AMQP 1.0 only through an old plug-in. */
  readonly isForNodeOnly?: true;
  /** The environment that tells the tests where the broker is. */
  env(broker: Broker): Readonly<Record<string, string>>;
  /** How many tests run concurrently. */
  readonly concurrency: number;
  /** Tests that run last, because they depend on messages left in a queue by another test. */
  readonly last?: readonly string[];
  /** Tests that do not pass here. A test that passes must be removed from the list. */
  readonly exceptions: Readonly<Record<string, Exception>>;
}

export const SUITES: readonly Suite[] = [
  {
    name: 'amqp091-go',
    env: ({ port, managementPort }) => ({
      AMQP_URL: `amqp://guest:guest@127.0.0.1:${port}/`,
      MANAGEMENT_URL: `http://127.0.0.1:${managementPort}`,
    }),
    // the recovery tests spend most of their time waiting
    concurrency: 20,
    last: ['TestIntegrationGetEmpty'],
    exceptions: {
      TestConnection_Close_WhenMemoryAlarmIsActive: {
        reason: 'the test skips itself: it raises a memory alarm with rabbitmqctl, which only works with Erlang nodes',
        rabbitmq: 'fails',
      },
    },
  },
  {
    name: 'go-amqp',
    isForNodeOnly: true,
    env: ({ port }) => ({ AMQP_BROKER_ADDR: `amqp://127.0.0.1:${port}` }),
    // the tests allow each step only a second
    concurrency: 3,
    exceptions: {},
  },
];
