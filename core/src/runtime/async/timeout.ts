import type { Clock, Timer } from '../world.ts';

/**
 * Returns whether `promise` resolves within `ms`. Its outcome after that is ignored.
 * @throws the promise's error, if it rejects in time
 */
export async function settlesWithin(clock: Clock, ms: number, promise: Promise<unknown>): Promise<boolean> {
  let timer: Timer | undefined;
  const timedOut = new Promise<boolean>((resolve) => {
    timer = clock.timer(ms, () => resolve(false));
  });
  try {
    return await Promise.race([promise.then(() => true), timedOut]);
  } finally {
    timer?.cancel();
  }
}
