import { systemClock, type Timer } from '@robustmq/core';
import { Inconclusive } from './check.ts';

interface Deadlines {
  /** Multiplies the time limits inside a check. `runCheck` sets it from the option `timeoutMs`. */
  scale: number;
  /** Is told how long the check that starts may take, and null when it has ended. */
  announce?(limitMs: number | null): void;
}

export const DEFAULT_TIMEOUT_MS = 20_000;

export const deadlines: Deadlines = { scale: 1 };

/** Settles like `work`, or rejects with an {@link Inconclusive} after `ms`, multiplied by `scale`. */
export async function withDeadline<T>(
  work: Promise<T>,
  ms: number,
  describe: (ms: number) => string,
  scale: number = deadlines.scale,
): Promise<T> {
  let timer: Timer | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = systemClock.timer(ms * scale, () => reject(new Inconclusive(describe(Math.round(ms * scale)))));
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    timer?.cancel();
  }
}
