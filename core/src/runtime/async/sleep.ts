import type { Clock } from '../world.ts';

/** Resolves after `ms` on the given clock, or when `signal` aborts. */
export function sleep(
  { clock, signal }: { readonly clock: Clock; readonly signal?: AbortSignal },
  ms: number,
): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      timer.cancel();
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = clock.timer(ms, done);
    signal?.addEventListener('abort', done, { once: true });
    if (signal?.aborted) done();
  });
}
