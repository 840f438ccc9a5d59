import { setTimeout as sleep } from 'node:timers/promises';

/** Nothing may take so long without getting anywhere, while nothing is killed. */
export const STUCK_MS = 30_000;

/**
 * Waits for `isDone` as long as `progress` grows now and then: a busy machine is no fault.
 * @returns false when it got stuck
 */
export async function settled(isDone: () => boolean, progress: () => number): Promise<boolean> {
  let [most, since] = [progress(), performance.now()];
  while (!isDone()) {
    await sleep(20);
    if (progress() > most) [most, since] = [progress(), performance.now()];
    else if (performance.now() - since > STUCK_MS) return false;
  }
  return true;
}
