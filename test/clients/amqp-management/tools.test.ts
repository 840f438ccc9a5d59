/** Runs RabbitMQ's tools against a real RabbitMQ and against a node, and compares what they print. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startRabbitMq } from '../../support/servers/rabbitmq.ts';
import { type Broker, startBroker } from '../amqp-clients/broker.ts';

const CACHE = join(import.meta.dirname, '../../../.cache');
const run = promisify(execFile);
const brokers: Broker[] = [];

beforeAll(async () => {
  brokers.push(await startRabbitMq({ withManagement: true }));
  brokers.push(await startBroker());
});
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())));

test("rabbit-hole, called as by Terraform's provider, reads back the same as from RabbitMQ", async () => {
  const [theirs, ours] = await Promise.all(
    brokers.map(({ managementPort }) =>
      run(join(CACHE, 'rabbit-hole/program'), [`http://127.0.0.1:${managementPort}`]),
    ),
  );
  expect(theirs.stdout).toContain('delete vhost [204]');
  expect(ours.stdout).toBe(theirs.stdout);
});

/** The hash of the password `a-password`, with the salt 1, 2, 3, 4. */
const HASH = 'AQIDBNw1HiqbSmnzLbiVyTr6A5Nczg7fjriJjm1t4nd6PnJs';
const AS_APP = '-u app -p a-password -V shop';

/** Commands that start with `!` must fail. */
const COMMANDS = [
  'declare vhost name=shop',
  `declare user name=app password_hash=${HASH} tags=management`,
  'declare permission vhost=shop user=app configure=^orders write=.* read=^orders',
  'list permissions user vhost configure write read',
  'list users name tags',
  `${AS_APP} declare exchange name=orders.in type=topic`,
  `${AS_APP} declare queue name=orders.b arguments={"x-max-length":5}`,
  `${AS_APP} declare queue name=orders.a durable=false`,
  `! ${AS_APP} declare queue name=payments`,
  `! ${AS_APP} list users`,
  `${AS_APP} declare binding source=orders.in destination=orders.a routing_key=eu.*`,
  `${AS_APP} publish exchange=orders.in routing_key=eu.de payload=hello properties={"message_id":"m1"}`,
  `${AS_APP} publish exchange=orders.in routing_key=us payload=lost`,
  `${AS_APP} -f pretty_json get queue=orders.a ackmode=ack_requeue_false`,
  `${AS_APP} --sort=name --sort-reverse list queues name durable`,
  `${AS_APP} list bindings source destination routing_key`,
  `${AS_APP} purge queue name=orders.a`,
  ...['connections', 'channels', 'consumers', 'nodes type running'].map((what) => `list ${what}`),
  `${AS_APP} delete queue name=orders.a`,
  'delete permission vhost=shop user=app',
  `! ${AS_APP} declare queue name=orders.a`,
  'delete user name=app',
  '! delete user name=app',
  'delete vhost name=shop',
];

test('rabbitmqadmin prints the same as with RabbitMQ', async () => {
  const rabbitmqadmin = join(CACHE, 'rabbitmq/usr/bin/rabbitmqadmin');
  for (const command of COMMANDS) {
    const words = command.replace('! ', '').split(' ');
    const [theirs, ours] = await Promise.all(
      brokers.map(({ managementPort }) =>
        run('python3', [rabbitmqadmin, '-H', '127.0.0.1', '-P', `${managementPort}`, '-f', 'tsv', ...words]).then(
          // only RabbitMQ has a user guest
          ({ stdout }) => stdout.replaceAll(/^guest\t.*\n/gm, ''),
          ({ stderr }) => (command.startsWith('!') ? 'failed' : stderr),
        ),
      ),
    );
    expect.soft(ours, command).toBe(theirs);
    expect.soft(theirs === 'failed', command).toBe(command.startsWith('!'));
    expect.soft(theirs, command).not.toContain('***');
  }
});
