import type { VirtualClock } from '@robustmq/core/internal/testing';

/** Advances the clock in steps of `stepMs` until `work` settles, and returns its result. */
export async function advanceUntil<T>(clock: VirtualClock, work: Promise<T>, stepMs: number): Promise<T> {
  let isSettled = false;
  const settled = (): void => {
    isSettled = true;
  };
  work.then(settled, settled);
  while (!isSettled) await clock.advance(stepMs);
  return await work;
}
