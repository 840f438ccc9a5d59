/**
 * Preloaded into a node with `--import`. Each request to `LOOP_PROBE_PORT` returns the event loop delay since the last
 * one. Reading it from /metrics would add the scrape's own work to every measurement.
 */
import { createServer } from 'node:http';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { isMainThread } from 'node:worker_threads';

const RESOLUTION_MS = 1;

if (isMainThread) {
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  delay.enable();
  const ms = (ns: number): number => Math.max(0, Math.round(ns / 1e6 - RESOLUTION_MS));
  // the delay includes the time spent waiting for a core, so also measure the thread's CPU time between two timers
  let [cpuAtLastTimer, longestCpuMs] = [cpuMs(), 0];
  setInterval(() => {
    const now = cpuMs();
    longestCpuMs = Math.max(longestCpuMs, now - cpuAtLastTimer);
    cpuAtLastTimer = now;
  }, RESOLUTION_MS).unref();
  const server = createServer((_, response) => {
    response.end(`p99 ${ms(delay.percentile(99))} ms, max ${ms(delay.max)} ms; held ${Math.round(longestCpuMs)} ms`);
    delay.reset();
    longestCpuMs = 0;
  });
  server.listen(Number(process.env.LOOP_PROBE_PORT), '127.0.0.1').unref();
}

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}
