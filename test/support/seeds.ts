const DEFAULT_SEED = 1;

/** The seed of every randomized test. It is fixed unless `ROBUSTMQ_SEED` is set. `npm run test:all` picks a new one. */
export const seed: number = Number(process.env.ROBUSTMQ_SEED || DEFAULT_SEED);
if (!Number.isSafeInteger(seed)) throw new Error(`ROBUSTMQ_SEED must be an integer, not ${process.env.ROBUSTMQ_SEED}.`);

/** True in `npm run test:all`. */
export const isFullRun: boolean = process.env.ROBUST_TEST_WHOLE !== undefined;

/** How many of a test's random cases run: a quarter by default, all in `npm run test:all`. */
export function cases(all: number): number {
  return isFullRun ? all : Math.ceil(all / 4);
}

/** The bytes that a test damages one at a time: every fifth by default, all in `npm run test:all`. */
export function bytePositions(bytes: number): readonly number[] {
  const step = isFullRun ? 1 : 5;
  return Array.from({ length: Math.ceil(bytes / step) }, (_, i) => i * step);
}
