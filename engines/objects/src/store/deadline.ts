import type { Clock, Timer } from '@robustmq/core';
import { StoreError } from './port.ts';

/**
 * Runs one request with a signal that fires when the caller aborts or the timeout passes, and throws an error that says
 * which. It rejects at that moment even if `run` continues, because some library steps ignore the signal.
 */
export async function withDeadline<T>(
  clock: Clock,
  timeoutMs: number,
  options: { readonly what: string; readonly signal?: AbortSignal | undefined },
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { what, signal } = options;
  if (signal?.aborted) throw new StoreError('aborted', `${what}: aborted before it was sent`, { mayBeApplied: false });
  const controller = new AbortController();
  let timer: Timer | undefined;
  let giveUp = (): void => {};
  const ended = new Promise<never>((_, reject) => {
    const end = (trouble: 'timeout' | 'aborted', why: string): void => {
      reject(new StoreError(trouble, `${what}: ${why}`, { mayBeApplied: true }));
      controller.abort();
    };
    timer = clock.timer(timeoutMs, () => end('timeout', `no answer within ${timeoutMs} ms`));
    giveUp = () => end('aborted', 'aborted by the caller');
  });
  signal?.addEventListener('abort', giveUp, { once: true });
  try {
    const running = run(controller.signal);
    running.catch(() => {}); // the request may fail after the race has ended
    return await Promise.race([running, ended]);
  } finally {
    timer?.cancel();
    signal?.removeEventListener('abort', giveUp);
  }
}
