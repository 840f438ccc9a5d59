import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../src/runtime/system.ts';

it('a timer of more than 24.8 days does not fire immediately', async () => {
  let fired = false;
  const timer = systemClock.timer(2 ** 31 + 5, () => {
    fired = true;
  });
  await sleep(50);
  timer.cancel();
  expect(fired).toBe(false);
});

it('a timer of more than 24.8 days fires exactly when due, unless it is cancelled', () => {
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

it('a timer with a negative delay fires without a Node warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  await new Promise((resolve) => systemClock.timer(-5, resolve));
  expect(warn).not.toHaveBeenCalled();
});
