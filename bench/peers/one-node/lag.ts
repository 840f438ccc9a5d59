/**
 * Preloaded with `--import` into a node under test. On each SIGUSR2 it writes the p99 timer delay since the previous
 * signal, in ms, to the file named by ROBUST_BENCH_LAG.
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
