import { getHeapStatistics, type HeapInfo } from 'node:v8';
import type { Worker } from 'node:worker_threads';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

/** A thread that is blocked on its disk cannot answer, and is shown with its previous figures. */
const ANSWER_TIMEOUT_MS = 100;

export interface HeapStatus {
  /** Threads with the same name are added up. */
  readonly thread: string;
  /** Resident memory of the JavaScript heap, including garbage. */
  readonly heapBytes: number;
  /** Buffers outside the heap, including garbage and most of what the pools hold. */
  readonly bufferBytes: number;
}

interface Reading {
  heap?: HeapInfo;
  pending?: Promise<unknown> | undefined;
}

/** Threads belong to the process, which may run several nodes. */
const workers = new Map<Worker, Reading>();

/** Includes the threads that start from now on, also those of plug-ins. */
export function watchThreads(): void {
  if (!process.listeners('worker').includes(watch)) process.on('worker', watch);
}

/** Asks the worker threads for their figures. Never rejects. */
export async function measureThreads(): Promise<void> {
  if (workers.size === 0) return;
  const answers = [...workers].map(([worker, reading]) => {
    reading.pending ??= worker
      .getHeapStatistics()
      .then((heap) => Object.assign(reading, { heap, pending: undefined }))
      .catch(() => workers.delete(worker)); // it has stopped
    return reading.pending;
  });
  await settlesWithin(systemClock, ANSWER_TIMEOUT_MS, Promise.all(answers));
}

/** The main thread now, and the others when they last answered. */
export function threadHeaps(): HeapStatus[] {
  const sums = new Map<string, HeapStatus>();
  const add = (thread: string, heap: HeapInfo): void => {
    const { heapBytes = 0, bufferBytes = 0 } = sums.get(thread) ?? {};
    sums.set(thread, {
      thread,
      heapBytes: heapBytes + heap.total_physical_size,
      bufferBytes: bufferBytes + heap.external_memory,
    });
  };
  add('main', getHeapStatistics());
  for (const [{ threadName }, { heap }] of workers)
    if (heap !== undefined) add(threadName?.replace(/^robustmq-/, '') || 'worker', heap);
  return [...sums.values()];
}

function watch(worker: Worker): void {
  worker.once('online', () => workers.set(worker, {}));
  worker.once('exit', () => workers.delete(worker));
}
