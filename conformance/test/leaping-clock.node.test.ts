import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { LeapingClock } from '../src/time/leaping-clock.ts';

const DAY = 86_400_000;

test('all time sources jump with the clock, and timers that become due fire, until the clock is ended', () => {
  const before = [Date.now(), performance.now()];
  const clock = new LeapingClock();
  const called = [];
  try {
    setTimeout((what) => called.push(what), DAY, 'day');
    setTimeout(() => called.push('later'), 20 * DAY).unref();
    clearTimeout(setTimeout(() => called.push('cleared'), DAY));
    clock.timer(DAY / 2, () => called.push('clock'));
    const often = setInterval(() => called.push('often'), DAY / 4);
    for (let i = 0; i < 2; i++) clock.leap(2 * DAY);
    clearInterval(often);
    clock.leap(2 * DAY);
    expect(called).toEqual(['often', 'clock', 'day', 'often']);
    expect(Date.now() - before[0]).toBeGreaterThanOrEqual(6 * DAY);
    expect(performance.now() - before[1]).toBeGreaterThanOrEqual(6 * DAY);
  } finally {
    clock.end();
  }
  expect(Date.now() - before[0]).toBeLessThan(DAY);
  expect(systemClock.monotonic() - before[1]).toBeLessThan(DAY);
});
