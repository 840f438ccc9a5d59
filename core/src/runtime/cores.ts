import { availableParallelism } from 'node:os';

/** The event loop and the threads that write to the disk keep this many busy. */
const OWN_CORES = 2;
/** One event loop cannot keep more of them busy. */
const MAX_THREADS = 4;
/** Two busy threads take about a tenth of this. */
const TOTAL_BYTES_PER_THREAD = 1024 ** 3;

let affordableThreads = MAX_THREADS;

/** Call it with the process's memory total, if it has one, before its brokers open. */
export function fitThreadsTo(totalBytes: number = Number.POSITIVE_INFINITY): void {
  affordableThreads = Math.min(MAX_THREADS, Math.floor(totalBytes / TOTAL_BYTES_PER_THREAD));
}

/**
 * How many threads each of TLS and validation may use to relieve the event loop. The handover costs processor time, so
 * they get only the cores that are left.
 */
export function spareThreads(): number {
  return Math.min(affordableThreads, Math.max(0, availableParallelism() - OWN_CORES) >> 1);
}
