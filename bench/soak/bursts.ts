import { setTimeout as sleep } from 'node:timers/promises';

/** A caller that falls further behind does not make up for it. */
const MAX_LAG_MS = 1000;

/** Yields how many messages to send next, at most `maxPerSecond` times a second, until `signal` aborts. */
export async function* bursts(perSecond: number, signal: AbortSignal, maxPerSecond = 10): AsyncGenerator<number> {
  const size = Math.ceil(perSecond / maxPerSecond);
  for (let dueAt = performance.now(); !signal.aborted; await sleep(Math.max(0, dueAt - performance.now()))) {
    yield size;
    dueAt = Math.max(dueAt + (1000 * size) / perSecond, performance.now() - MAX_LAG_MS);
  }
}
