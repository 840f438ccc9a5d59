/**
 * Helpers that wait for a condition outside the test's process. Inside vitest, `expect.poll` does the same for a
 * matcher.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Far longer than anything takes on a busy machine. Speed is measured in bench/. */
const TIMEOUT_MS = 120_000;
const MAX_POLL_INTERVAL_MS = 100;

/**
 * Calls `poll` until its result passes `isSatisfied`, and returns that result. On a timeout, the error shows the last
 * result.
 */
export async function eventually<T>(
  poll: () => Promise<T> | T,
  isSatisfied: (result: T) => boolean = Boolean,
  timeoutMs = 30_000,
  what = 'a condition',
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (let intervalMs = 2; ; intervalMs = Math.min(2 * intervalMs, MAX_POLL_INTERVAL_MS)) {
    const result = await poll();
    if (isSatisfied(result)) return result;
    if (performance.now() > deadline)
      throw new Error(`waited ${timeoutMs} ms for ${what}: still ${JSON.stringify(result)?.slice(0, 1000)}`);
    await sleep(intervalMs);
  }
}

/**
 * `eventually` for a system under faults: `poll` returns `true` or a description of what is still missing, and an error
 * means "not yet".
 */
export async function until(what: string, poll: () => Promise<boolean | string> | boolean | string): Promise<void> {
  const attempt = (): Promise<boolean | string> => Promise.resolve().then(poll).catch(String);
  await eventually(attempt, (result) => result === true, TIMEOUT_MS, what);
}

export async function inTime<T>(what: string, work: Promise<T>): Promise<T> {
  const done = new AbortController();
  const late = sleep(TIMEOUT_MS, undefined, done).then(() => {
    throw new Error(`waited ${TIMEOUT_MS} ms for ${what}`);
  });
  return await Promise.race([work, late]).finally(() => done.abort());
}
