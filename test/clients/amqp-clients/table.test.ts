/**
 * Sends a table of valid and invalid requests through amqplib. `AMQP=rabbitmq npm test -- amqp-clients` verifies that
 * the expected answers are RabbitMQ's. Our node must give the same answers, except those listed in
 * table/differences.ts.
 */
import { expect, inject, test } from 'vitest';
import { IS_RABBITMQ } from './broker.ts';
import { RowClient } from './row-client.ts';
import { DIFFERENCES } from './table/differences.ts';
import { EXCHANGES } from './table/exchanges.ts';
import { MESSAGES } from './table/messages.ts';
import { QUEUES } from './table/queues.ts';
import { RULES } from './table/rules.ts';

const ROWS = [...EXCHANGES, ...QUEUES, ...MESSAGES, ...RULES];

for (const [at, [name, ask, answer]] of ROWS.entries())
  test.concurrent(name, async ({ expect }) => {
    const difference = IS_RABBITMQ ? undefined : DIFFERENCES[name];
    expect(await new RowClient(inject('amqp'), `${at}-row`).run(ask)).toEqual(difference?.ours ?? answer);
  });

test('each listed difference has a row and really differs', () => {
  const answers = new Map(ROWS.map(([name, , answer]) => [name, answer]));
  expect(answers.size).toBe(ROWS.length);
  for (const [name, { ours }] of Object.entries(DIFFERENCES)) expect(answers.get(name) ?? ours, name).not.toEqual(ours);
});
