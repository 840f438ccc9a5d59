import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { TimeBudget } from '../src/net/time-budget.ts';

test('a long job yields to others, and a short one in a later tick does not wait', async () => {
  let now = 0;
  const budget = new TimeBudget({ monotonic: () => now });
  function* job(ms: number) {
    for (let step = 0; step < ms; step++) {
      now++;
      yield;
    }
    return now;
  }
  const long = budget.run(job(100));
  expect(now).toBeLessThan(10);
  await nextTurn();
  expect(now).toBeLessThan(20);
  expect(await long).toBe(100);
  await nextTurn();
  now = 1000;
  expect(budget.run(job(3))).toBe(1003);
});

test('connections that have spent their budget all continue in the next turn', async () => {
  let now = 0;
  const budgets = Array.from({ length: 1000 }, () => new TimeBudget({ monotonic: () => now }));
  for (const budget of budgets) expect(budget.betweenRequests()).toBeUndefined();
  now += 10;
  let continued = 0;
  for (const budget of budgets) void budget.betweenRequests()?.then(() => continued++);
  await nextTurn();
  expect(continued).toBe(1000);
  expect(budgets[0].betweenRequests()).toBeUndefined();
});

test('the first steps of an event loop turn never wait, even if other work has spent the budget', async () => {
  let now = 0;
  const budget = new TimeBudget({ monotonic: () => now });
  for (let turn = 0; turn < 2; turn++) {
    expect(budget.step(3)).toBeUndefined();
    now += 10;
    expect([budget.step(3), budget.step(3)]).toEqual([undefined, undefined]);
    const wait = budget.step(3);
    expect(wait).toBeInstanceOf(Promise);
    await wait;
    await nextTurn();
  }
});
