import { describe, expect, it } from 'vitest';
import { Backoff } from '../src/runtime/async/backoff.ts';
import { Condition } from '../src/runtime/async/condition.ts';
import { settlesWithin } from '../src/runtime/async/timeout.ts';
import { VirtualClock } from '../src/testing/virtual-clock.ts';

const flush = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('Backoff', () => {
  it('doubles up to its maximum, and starts again after a reset', () => {
    const backoff = new Backoff(50, 300);
    expect(Array.from({ length: 5 }, () => backoff.next())).toEqual([50, 100, 200, 300, 300]);
    backoff.reset();
    expect([backoff.next(), backoff.next()]).toEqual([50, 100]);
  });

  it('applies a maximum passed to next to the following delay only', () => {
    const backoff = new Backoff(50, 300);
    expect([backoff.next(60), backoff.next(), backoff.next()]).toEqual([50, 60, 120]);
  });
});

describe('Condition', () => {
  it('wakes every waiter in order, and does not remember a notification', async () => {
    const condition = new Condition();
    const woken: string[] = [];
    const wait = (name: string): void => void condition.wait().then(() => woken.push(name));
    wait('first');
    wait('second');
    expect(condition.waiting).toBe(2);
    condition.notifyAll();
    wait('late');
    await flush();
    expect(woken).toEqual(['first', 'second']);
    expect(condition.waiting).toBe(1);
  });

  it('checks the predicate of until at once and after each notification', async () => {
    const condition = new Condition();
    await condition.until(() => true);
    let count = 0;
    const reached = condition.until(() => count === 2).then(() => count);
    while (count < 2) {
      expect(condition.waiting).toBe(1);
      count++;
      condition.notifyAll();
      await flush();
    }
    expect(await reached).toBe(2);
  });
});

describe('settlesWithin', () => {
  it('returns true or throws if the promise settles in time, and leaves no timer', async () => {
    const clock = new VirtualClock();
    expect(await settlesWithin(clock, 100, Promise.resolve(false))).toBe(true);
    await expect(settlesWithin(clock, 100, Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    expect(clock.pending).toBe(0);
  });

  it('returns false at the timeout, and ignores a later rejection', async () => {
    const clock = new VirtualClock();
    const late = new Promise((_, reject) => clock.timer(200, () => reject(new Error('late'))));
    const result = settlesWithin(clock, 100, late).then((isInTime) => ({ isInTime, at: clock.monotonic() }));
    await clock.advance(200);
    expect(await result).toEqual({ isInTime: false, at: 100 });
  });
});
