/**
 * Preloaded into a broker with `--import`. Each SIGWINCH writes a {@link Count} of what the main thread did since the
 * previous one to the file `ROBUST_BENCH_COUNT`. The file `ROBUST_BENCH_COUNT.mode` says what to count next.
 */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { type HeapProfiler, Session } from 'node:inspector';
import { basename } from 'node:path';
import { GCProfiler, getHeapStatistics, promiseHooks } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

/** Counting promises and sampling allocations both allocate, so each has its own run. */
export type Mode = 'bytes' | 'promises' | 'allocators';

export interface Count {
  readonly bytes: number;
  readonly promises: number;
  /** Processor time of all threads. */
  readonly micros: number;
  /** Sampled bytes by function. */
  readonly allocators: Record<string, number>;
}

const file = process.env.ROBUST_BENCH_COUNT;
if (isMainThread && file !== undefined) {
  let stop = start('bytes');
  process.on('SIGWINCH', () => {
    writeFileSync(`${file}.tmp`, JSON.stringify(stop()));
    stop = start(readFileSync(`${file}.mode`, 'utf8') as Mode); // the meter wrote it
    renameSync(`${file}.tmp`, file);
  });
}

function start(mode: Mode): () => Count {
  let promises = 0;
  const stopHook = mode === 'promises' ? promiseHooks.onInit(() => void promises++) : undefined;
  const stopSampling = mode === 'allocators' ? sampleAllocations() : undefined;
  const collections = new GCProfiler();
  collections.start();
  const [heap, cpu] = [getHeapStatistics().used_heap_size, process.cpuUsage()];
  return () => {
    const { user, system } = process.cpuUsage(cpu);
    let bytes = getHeapStatistics().used_heap_size - heap;
    for (const { beforeGC, afterGC } of collections.stop().statistics)
      bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
    stopHook?.();
    return { bytes, promises, micros: user + system, allocators: stopSampling?.() ?? {} };
  };
}

function sampleAllocations(): () => Count['allocators'] {
  const session = new Session();
  session.connect();
  const options = {
    samplingInterval: 2048,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: true,
  };
  session.post('HeapProfiler.startSampling', options);
  return () => {
    const allocators: Count['allocators'] = {};
    // a built-in such as `push` has no file, and is named after its caller
    const add = ({ callFrame, selfSize, children }: HeapProfiler.SamplingHeapProfileNode, caller: string): void => {
      const isOurs = callFrame.url.startsWith('file:');
      const name = `${callFrame.functionName} ${isOurs ? basename(callFrame.url) : `< ${caller}`}`;
      allocators[name] = (allocators[name] ?? 0) + selfSize;
      for (const child of children) add(child, isOurs ? name : caller);
    };
    session.post('HeapProfiler.stopSampling', (_error, { profile }) => add(profile.head, ''));
    session.disconnect();
    return allocators;
  };
}
