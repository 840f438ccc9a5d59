import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Lag } from '../../src/mirror/lag.ts';

function caughtUp() {
  const clock = new VirtualClock();
  const lag = new Lag(clock);
  lag.copied(0);
  lag.sawSourceEnd(0);
  return { clock, lag };
}

test('an idle source gives no lag, and a silent one a growing lag until its records are copied', async () => {
  const { clock, lag } = caughtUp();
  await clock.advance(500);
  expect(lag.report()).toMatchObject({ lagRecords: 0, lagSeconds: 0 });
  await clock.advance(59_500);
  expect(lag.report().lagSeconds).toBe(60);
  lag.sawSourceEnd(5);
  expect(lag.report()).toMatchObject({ lagRecords: 5, lagSeconds: 60 });
  lag.copied(5);
  expect(lag.report().lagSeconds).toBe(0);
});

test('a copy that stays ten minutes behind reports that, whatever the timestamps say', async () => {
  const { clock, lag } = caughtUp();
  for (let second = 1; second <= 3000; second++) {
    await clock.advance(1000);
    lag.sawSourceEnd(second);
    lag.copied(second - 601, 1);
  }
  expect(lag.report().lagSeconds).toBeGreaterThanOrEqual(600);
  expect(lag.report().lagSeconds).toBeLessThan(630);
});

test('the first backlog is dated by its records', () => {
  const clock = new VirtualClock();
  const lag = new Lag(clock);
  expect(lag.report().lagRecords).toBeUndefined();
  lag.sawSourceEnd(10);
  lag.copied(4, clock.wall() - 86_400_000);
  expect(lag.report()).toMatchObject({ lagRecords: 6, lagSeconds: 86_400 });
});

test('after a restart, the lag is unknown until the source answers and its backlog is dated', async () => {
  const clock = new VirtualClock();
  const lag = new Lag(clock);
  lag.copied(4);
  await clock.advance(5000);
  expect(lag.report().lagSeconds).toBeUndefined();
  lag.sawSourceEnd(10);
  expect(lag.report().lagSeconds).toBeUndefined();
  lag.copied(10);
  expect(lag.report().lagSeconds).toBe(0);
});
