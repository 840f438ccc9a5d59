import type { Clock, Timer } from '@robustmq/core';

/** Whether `promise` resolves within `ms`. A later result is ignored. @throws if it rejects within that time */
export async function inTime(clock: Clock, ms: number, promise: Promise<unknown>): Promise<boolean> {
  let timer: Timer | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = clock.timer(ms, () => resolve(false));
  });
  try {
    return await Promise.race([promise.then(() => true), late]);
  } finally {
    timer?.cancel();
  }
}
