import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_INTERVAL_MS = 300;
const MAX_POLLS = 200;

/** Waits until the process's main thread sleeps much longer than it runs. Time waiting for a CPU counts as neither. */
export async function waitUntilIdle(pid: number): Promise<void> {
  const timesMs = (): { running: number; sleeping: number } => {
    const [running = 0, waiting = 0] = readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ').map(Number);
    return { running: running / 1e6, sleeping: performance.now() - (running + waiting) / 1e6 };
  };
  for (let polls = 0, quiet = 0; quiet < 2 && polls < MAX_POLLS; polls++) {
    const before = timesMs();
    await sleep(POLL_INTERVAL_MS);
    const { running, sleeping } = timesMs();
    quiet = 20 * (running - before.running) < sleeping - before.sleeping ? quiet + 1 : 0;
  }
}
