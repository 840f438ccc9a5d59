/** Waiting for a condition outside the test's process. Inside vitest, `expect.poll` does the same for a matcher. */
import { setTimeout as sleep } from 'node:timers/promises';

/** Far longer than anything takes on a busy machine. Speed is measured in bench/. */
const TIMEOUT_MS = 120_000;
const MAX_POLL_INTERVAL_MS = 100;

/**
 * Calls `ask` until its result satisfies `holds`, and returns that result. On a timeout, the error shows the last
 * result.
 */
export async function eventually<T>(
  ask: () => Promise<T> | T,
  holds: (answer: T) => boolean = Boolean,
  timeoutMs = 30_000,
  what = 'a condition',
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (let intervalMs = 2; ; intervalMs = Math.min(2 * intervalMs, MAX_POLL_INTERVAL_MS)) {
    const answer = await ask();
    if (holds(answer)) return answer;
    if (performance.now() > deadline)
      throw new Error(`waited ${timeoutMs} ms for ${what}: still ${JSON.stringify(answer)?.slice(0, 1000)}`);
    await sleep(intervalMs);
  }
}

/**
 * `eventually` for a system under faults: `ask` returns `true` or what is still missing, and an error means "not yet".
 */
export async function until(what: string, ask: () => Promise<boolean | string> | boolean | string): Promise<void> {
  const attempt = (): Promise<boolean | string> => Promise.resolve().then(ask).catch(String);
  await eventually(attempt, (answer) => answer === true, TIMEOUT_MS, what);
}

export async function inTime<T>(what: string, work: Promise<T>): Promise<T> {
  const done = new AbortController();
  const late = sleep(TIMEOUT_MS, undefined, done).then(() => {
    throw new Error(`waited ${TIMEOUT_MS} ms for ${what}`);
  });
  return await Promise.race([work, late]).finally(() => done.abort());
}
