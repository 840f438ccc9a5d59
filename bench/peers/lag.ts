/**
 * Preloaded into a node that is measured (`--import`): whenever SIGUSR2 comes, it writes how late timers were since the
 * last time, the 99th percentile in ms, into the file that ROBUST_BENCH_LAG names.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';

const RESOLUTION_MS = 5;
const file = process.env.ROBUST_BENCH_LAG;
if (isMainThread && file !== undefined) {
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  delay.enable();
  process.on('SIGUSR2', () => {
    writeFileSync(`${file}.new`, `${Math.max(0, delay.percentile(99) / 1e6 - RESOLUTION_MS)}`);
    renameSync(`${file}.new`, file);
    delay.reset();
  });
}
