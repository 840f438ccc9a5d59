import { setTimeout as sleep } from 'node:timers/promises';

/** The longest that anything may go without progress while nothing is being killed. */
export const STUCK_MS = 30_000;

/**
 * Waits for `isDone` as long as `progress` keeps growing, so that a busy machine causes no failure.
 * @returns false if progress stalled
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
