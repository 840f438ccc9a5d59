import { setTimeout as sleep } from 'node:timers/promises';
import type { Logs } from './logs.ts';

const PAUSE_MS = 100;

/** Writes to the logs while `work` runs, which may kill the source. */
export async function whileWriting(all: readonly Logs[], work: () => Promise<void>): Promise<void> {
  const done = new AbortController();
  const writing = all.map(async (logs) => {
    while (!done.signal.aborted) {
      await logs.write().catch(() => undefined);
      await sleep(PAUSE_MS * all.length);
    }
  });
  try {
    await work();
  } finally {
    done.abort();
    await Promise.all(writing);
  }
  // this round must succeed, and it ends the transactions of an interrupted one
  for (const logs of all) await logs.write();
}
