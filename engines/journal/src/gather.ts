import type { Clock, Timer } from '@robustmq/core';

export interface GatherResult<T> {
  readonly succeeded: readonly T[];
  readonly failed: readonly unknown[];
}

/**
 * Collects the results of calls to several nodes. Waits for all of them, but at most `graceMs` after `enough` have
 * succeeded. Later results are ignored.
 */
export function gather<T>(
  clock: Clock,
  calls: readonly Promise<T>[],
  { enough, graceMs }: { readonly enough: number; readonly graceMs: number },
): Promise<GatherResult<T>> {
  return new Promise((resolve) => {
    const succeeded: T[] = [];
    const failed: unknown[] = [];
    let timer: Timer | undefined;
    const end = (): void => {
      timer?.cancel();
      resolve({ succeeded: [...succeeded], failed: [...failed] });
    };
    const checkDone = (): void => {
      if (succeeded.length + failed.length === calls.length) end();
      else if (succeeded.length >= enough) timer ??= clock.timer(graceMs, end);
    };
    for (const call of calls)
      call.then(
        (one) => {
          succeeded.push(one);
          checkDone();
        },
        (error: unknown) => {
          failed.push(error);
          checkDone();
        },
      );
    checkDone();
  });
}
