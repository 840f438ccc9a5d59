import { StorageError, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { NodeParts } from '../../src/node/node-parts.ts';
import { configIn, inFolder } from '../support/node-fixture.ts';

async function embed() {
  const clock = new VirtualClock();
  const lines = [];
  const child = (bindings) => ({
    ...silentLogger,
    warn: (fields, msg) => lines.push({ ...bindings, ...fields, msg }),
    child: (more) => child({ ...bindings, ...more }),
  });
  const { logger, shutdown } = new NodeParts(await inFolder((folder) => configIn(folder)), {
    logger: child({}),
    clock,
  });
  return { clock, lines, logger, shutdown };
}

test("a program's logger gets a lasting failure once, and then as summaries until the node stops", async () => {
  const { clock, lines, logger, shutdown } = await embed();
  const broker = logger.child({ broker: 'amqp' });
  const err = new StorageError('STORE_UNAVAILABLE', 'The store has not answered yet');
  for (let second = 0; second < 200; second++) {
    broker.warn({ err, queue: `q${second % 7}` }, 'cannot write');
    await clock.advance(1000);
  }
  await shutdown.closeAll();
  expect(lines.map(({ repeated }) => repeated)).toEqual([undefined, 59, 120, 20]);
  for (const line of lines) expect([line.broker, line.msg, line.err === err]).toEqual(['amqp', 'cannot write', true]);
});

test("a program's logger gets different faults separately, also with fields that JSON cannot hold", async () => {
  const { lines, logger } = await embed();
  const cycle = {};
  cycle.self = cycle;
  for (const broker of ['amqp', 'mqtt', 'amqp'])
    for (const offset of [1n, 2n]) logger.child({ broker }).warn({ offset, cycle }, 'cannot read');
  expect(lines.map(({ broker, offset }) => `${broker} ${offset}`)).toEqual(['amqp 1', 'amqp 2', 'mqtt 1', 'mqtt 2']);
});
