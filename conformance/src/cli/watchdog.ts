/** Ends a child process whose engine blocks the event loop, since the child's own time limits cannot fire then. */
import type { ChildProcess } from 'node:child_process';
import { systemClock, type Timer } from '@robustmq/core';
import { DEFAULT_TIMEOUT_MS, deadlines, withDeadline } from '../deadline.ts';

/** Lets a child report that a check has timed out, also after both processes were suspended. */
const GRACE_MS = 5000;

interface Limit {
  /** Null once the check has ended. */
  readonly limitMs: number | null;
}

export function isLimit(message: unknown): message is Limit {
  return 'limitMs' in Object(message);
}

/** Call it in the child. A debugger may pause a check for any time. */
export async function announceLimits(): Promise<void> {
  if (process.features.inspector && (await import('node:inspector')).url() !== undefined) return;
  deadlines.announce = (limitMs) => process.connected && process.send?.({ limitMs });
}

/** A short `--timeout` is meant for checks, and leaves a large driver its time to load. */
export async function loadInTime<T>(load: () => Promise<T>, timeoutMs = 0): Promise<T> {
  const limitMs = Math.max(timeoutMs, DEFAULT_TIMEOUT_MS);
  deadlines.announce?.(limitMs);
  try {
    const late = `the engine did not load within ${limitMs} ms. Could not tell: connect in open(), not at the top of the module, or raise --timeout.`;
    return await withDeadline(load(), limitMs, () => late, 1);
  } finally {
    deadlines.announce?.(null);
  }
}

export class Watchdog {
  hasFired = false;
  #timer: Timer | undefined;

  constructor(child: ChildProcess) {
    const kill = (): void => {
      this.hasFired = child.kill('SIGKILL');
    };
    const startGrace = (): void => {
      this.#timer = systemClock.timer(GRACE_MS, kill);
    };
    child.once('exit', () => this.#timer?.cancel());
    child.on('message', (message) => {
      if (!isLimit(message)) return;
      this.#timer?.cancel();
      if (message.limitMs !== null) this.#timer = systemClock.timer(message.limitMs, startGrace);
    });
  }
}

export function describeBlock(activity: string): string {
  return `the event loop was blocked beyond the time limit while ${activity}. Could not tell: look for an endless loop or a synchronous wait in the engine, or raise --timeout.`;
}
