/** Ends a child process whose engine blocks the event loop, since the child's own time limits cannot fire then. */
import type { ChildProcess } from 'node:child_process';
import { systemClock, type Timer } from '@robustmq/core';
import { deadlines } from '../deadline.ts';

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
