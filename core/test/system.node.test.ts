import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../src/system.ts';

it('a timer of more than 24.8 days does not fire at once', async () => {
  let fired = false;
  const timer = systemClock.timer(2 ** 31 + 5, () => {
    fired = true;
  });
  await sleep(50);
  timer.cancel();
  expect(fired).toBe(false);
});

it('nor after 24.8 days, but when it is due, unless it was cancelled meanwhile', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const run = vi.fn();
  systemClock.timer(2 ** 32, run);
  const cancelled = systemClock.timer(2 ** 32, run);
  vi.advanceTimersByTime(2 ** 32 - 1);
  expect(run).not.toHaveBeenCalled();
  cancelled.cancel();
  vi.advanceTimersByTime(1);
  expect(run).toHaveBeenCalledOnce();
});

it('a timer whose time is over fires without a warning of Node', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  await new Promise((resolve) => systemClock.timer(-5, resolve));
  expect(warn).not.toHaveBeenCalled();
});
