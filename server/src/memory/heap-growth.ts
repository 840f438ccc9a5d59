import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { systemClock } from '@robustmq/core';
import { GarbageLimit } from './garbage-limit.ts';

const FLAG = '--heap-growing-percent';
/** What the launchers set. */
const FULL_PERCENT = 50;
const BYTES_PER_PERCENT = 32 * 1024 * 1024;
const CHECK_INTERVAL_MS = 25;

/**
 * Makes a process with a small total collect garbage sooner, until `signal` aborts. The heaps' hard limits stay,
 * because reaching one ends the process.
 */
export function limitHeapGrowth(
  totalBytes: number,
  collect: (type: 'minor' | 'major') => void,
  signal: AbortSignal,
): void {
  const percent = Math.ceil(totalBytes / BYTES_PER_PERCENT);
  if (percent >= FULL_PERCENT) return;
  // another value is the operator's own
  if (process.execArgv.includes(`${FLAG}=${FULL_PERCENT}`)) setFlagsFromString(`${FLAG}=${percent}`);
  const limit = new GarbageLimit(totalBytes);
  const check = (): void => {
    if (signal.aborted) return;
    const heap = getHeapStatistics();
    const type = limit.check(heap.used_heap_size, heap.external_memory);
    if (type !== undefined) collect(type);
    systemClock.timer(CHECK_INTERVAL_MS, check);
  };
  check();
}
