import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { PullTurns } from '../src/pull-turns.ts';
import { ResponsePool } from '../src/response-pool.ts';

const MiB = 2 ** 20;

function pulling(pool, clock, pulls, backlog = 0) {
  const client = { backlog, started: [], turns: new PullTurns(pool, clock, () => client.backlog) };
  for (let pull = 0; pull < pulls; pull++)
    void client.turns.enter('local').then((leave) => {
      client.started.push(pull);
      client.leave = leave;
    });
  return client;
}

test('pulls read together until the pool is full, and a hanging read delays no other instance', async () => {
  const clock = new VirtualClock();
  const client = pulling(new ResponsePool(MiB), clock, 4);
  await clock.advance(1);
  expect(client.started).toEqual([0, 1]);
  await client.turns.enter('bucket');
  await clock.advance(5000);
  expect(client.started).toEqual([0, 1]);
});

test('a client that fills the pool waits until it has read, and others are served in order', async () => {
  const [pool, clock] = [new ResponsePool(MiB), new VirtualClock()];
  const [stalled, healthy] = [pulling(pool, clock, 1, MiB), pulling(pool, clock, 3)];
  await clock.advance(1);
  healthy.leave();
  healthy.turns.update();
  await clock.advance(1);
  expect(healthy.started).toEqual([0, 1]);
  await clock.advance(5000);
  expect([stalled.started, stalled.turns.isFull, healthy.turns.isFull]).toEqual([[], true, false]);
  stalled.backlog = 0;
  await clock.advance(250);
  expect(stalled.started).toEqual([0]);
});

test('a connection that stops ends its waits and leaves the pool', async () => {
  const [pool, clock] = [new ResponsePool(MiB), new VirtualClock()];
  const client = pulling(pool, clock, 2, MiB);
  client.turns.stop();
  await clock.advance(1);
  expect([client.started, pool.holders.size]).toEqual([[0, 1], 0]);
});
