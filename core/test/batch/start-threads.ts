import { ValidationThreads } from '@robustmq/core/internal/batch';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished } from 'vitest';

/** Returns once the first thread runs. */
export async function startThreads({ clock = new VirtualClock(), count = 1, onError = () => {} } = {}) {
  const threads = new ValidationThreads(clock, count, onError);
  onTestFinished(() => threads.close());
  await expect.poll(() => threads.validate({ memory: new ArrayBuffer(0), ranges: [] })).toBeDefined();
  return threads;
}
