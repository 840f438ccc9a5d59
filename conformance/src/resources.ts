import { readdirSync, readlinkSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type Clock, systemClock, type Timer } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

/** Number of open file descriptors in this process; `undefined` if the system does not report it. */
export function openFiles(): number | undefined {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return undefined;
  }
}

/** What the open descriptors refer to: paths, sockets and pipes. */
export function openFileNames(): string[] {
  return (openFiles() === undefined ? [] : readdirSync('/proc/self/fd')).flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/self/fd/${fd}`)];
    } catch {
      return []; // the descriptor that was used for the listing itself
    }
  });
}

/** What keeps the process alive now, by kind: `Timeout`, `MessagePort`, `TCPSocketWrap`, ... */
export function activeResources(): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const kind of process.getActiveResourcesInfo()) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  return counts;
}

/** Bytes still in use, on and off the heap, after garbage collection. */
export function heldBytes(): number {
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external; // `external` includes buffers
}

/** The system clock, with a count of its pending timers. */
export class CountedClock implements Clock {
  readonly #waiting = new Set<object>();

  get timers(): number {
    return this.#waiting.size;
  }

  monotonic(): number {
    return systemClock.monotonic();
  }

  wall(): number {
    return systemClock.wall();
  }

  timer(delayMs: number, run: () => void): Timer {
    const waiting = {};
    this.#waiting.add(waiting);
    const timer = systemClock.timer(delayMs, () => {
      this.#waiting.delete(waiting);
      run();
    });
    return {
      cancel: () => {
        this.#waiting.delete(waiting);
        timer.cancel();
      },
    };
  }
}

/**
 * Polls for a while, since released threads and descriptors take a moment to disappear.
 * @returns the last value polled
 */
export async function eventually<T>(poll: () => T, isDone: (seen: T) => boolean): Promise<T> {
  for (let wait = 10; ; wait *= 2) {
    const seen = poll();
    if (isDone(seen) || wait > LAST_WAIT_MS) return seen;
    await pause(wait);
  }
}

/** The longest wait between polls. The waits double each time and add up to about 2.5 s. */
const LAST_WAIT_MS = 1280;

export function pause(ms: number): Promise<void> {
  return sleep({ clock: systemClock }, ms);
}

let gc: (() => void) | undefined;

function collectGarbage(): void {
  if (gc === undefined) {
    setFlagsFromString('--expose-gc');
    const exposed: unknown = runInNewContext('gc');
    gc = typeof exposed === 'function' ? () => void exposed() : () => {};
  }
  gc();
  gc();
}
