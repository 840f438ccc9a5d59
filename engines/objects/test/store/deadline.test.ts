import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { withDeadline } from '../../src/store/deadline.ts';
import { StoreError } from '../../src/store/port.ts';

const what = 'GET a';

test('a request that ignores the signal still times out', async () => {
  const clock = new VirtualClock();
  let fail = (_error: Error): void => {};
  let seen: AbortSignal | undefined;
  const running = withDeadline(clock, 1000, { what }, (signal) => {
    seen = signal;
    return new Promise((_, reject) => {
      fail = reject;
    });
  });
  const ended = expect(running).rejects.toMatchObject({
    trouble: 'timeout',
    mayBeApplied: true,
    message: 'GET a: no answer within 1000 ms',
  });
  await clock.advance(1000);
  await ended;
  expect(seen?.aborted).toBe(true);
  // this late failure has no listener
  fail(new Error('late'));
  await clock.advance(0);
});

test('a request that settles leaves no timer or listener', async () => {
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  const denied = new StoreError('denied', 'no', { mayBeApplied: false });
  expect(await withDeadline(clock, 1000, { what, signal }, async () => 7)).toBe(7);
  await expect(withDeadline(clock, 1000, { what, signal }, () => Promise.reject(denied))).rejects.toBe(denied);
  expect(clock.pending).toBe(0);
});

test('an abort is distinguished from a timeout, and from an abort before the start', async () => {
  const clock = new VirtualClock();
  const abort = new AbortController();
  const hung = (): Promise<never> => new Promise(() => {});
  const running = withDeadline(clock, 1000, { what, signal: abort.signal }, hung);
  abort.abort();
  await expect(running).rejects.toMatchObject({ trouble: 'aborted', mayBeApplied: true });
  await expect(withDeadline(clock, 1000, { what, signal: abort.signal }, hung)).rejects.toMatchObject({
    trouble: 'aborted',
    mayBeApplied: false,
  });
  expect(clock.pending).toBe(0);
});
