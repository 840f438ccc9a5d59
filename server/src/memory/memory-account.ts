/** Explains a node's resident memory with the pools that `registerPools` has added and the heaps of its threads. */
import type { PrometheusMetrics, Sample } from '../metrics/prometheus.ts';
import { readMappedFileBytes, readResidentBytes } from './resident-bytes.ts';
import { type HeapStatus, measureThreads, threadHeaps, watchThreads } from './thread-heaps.ts';

const USED = 'robust_memory_pool_used_bytes';
const LIMIT = 'robust_memory_pool_limit_bytes';

export interface MemoryStatus {
  /** `memory.totalBytes` or its default, if there is one. */
  readonly totalBytes?: number;
  readonly residentBytes: number;
  readonly pools: readonly { readonly name: string; readonly usedBytes: number; readonly limitBytes?: number }[];
  readonly heaps: readonly HeapStatus[];
  /** Resident memory outside pools and heaps: code, native libraries, other buffers and the allocator's free memory. */
  readonly unexplainedBytes: number;
  /** The part of that which is mapped from files, and which the kernel can drop. Only on Linux. */
  readonly mappedFileBytes?: number;
}

export async function measureMemory(metrics: PrometheusMetrics): Promise<MemoryStatus> {
  await measureThreads();
  const mappedFileBytes = readMappedFileBytes();
  const status = memoryStatus(metrics, metrics.sums('robust_memory_total_bytes').get('') || undefined);
  return { ...status, ...(mappedFileBytes !== undefined && { mappedFileBytes }) };
}

function memoryStatus(metrics: PrometheusMetrics, totalBytes: number | undefined): MemoryStatus {
  const limits = metrics.sums(LIMIT, 'pool');
  const pools = [...metrics.sums(USED, 'pool')].map(([name, usedBytes]) => {
    const limitBytes = limits.get(name);
    return { name, usedBytes, ...(limitBytes !== undefined && { limitBytes }) };
  });
  const heaps = threadHeaps();
  const residentBytes = readResidentBytes();
  const explained = [...pools.map(({ usedBytes }) => usedBytes), ...heaps.map(({ heapBytes }) => heapBytes)];
  // a message can be in two pools at once
  const unexplainedBytes = Math.max(0, residentBytes - explained.reduce((sum, bytes) => sum + bytes));
  return { ...(totalBytes !== undefined && { totalBytes }), residentBytes, pools, heaps, unexplainedBytes };
}

export function addMemoryMetrics(metrics: PrometheusMetrics, totalBytes: number | undefined): void {
  watchThreads();
  metrics.beforeScrape(measureThreads);
  const byThread = (key: 'heapBytes' | 'bufferBytes') => async (): Promise<Sample[]> =>
    threadHeaps().map((heap) => ({ value: heap[key], labels: { thread: heap.thread } }));
  metrics.gauge(
    'robust_memory_total_bytes',
    'The setting memory.totalBytes or its default from the container or machine; 0 without either',
    () => totalBytes ?? 0,
  );
  metrics.gauges('robust_memory_heap_bytes', 'Resident memory of JavaScript heaps, by `thread`', byThread('heapBytes'));
  metrics.gauges(
    'robust_memory_buffer_bytes',
    'Buffers outside the heaps, including those in pools, by `thread`',
    byThread('bufferBytes'),
  );
  metrics.gauge(
    'robust_memory_unexplained_bytes',
    'Resident memory outside pools and heaps',
    () => memoryStatus(metrics, totalBytes).unexplainedBytes,
  );
  metrics.gauge(
    'robust_memory_mapped_file_bytes',
    'The part of the unexplained memory that is mapped from files; 0 except on Linux',
    () => readMappedFileBytes() ?? 0,
  );
}

/** Removes the pools of an owner that has closed. */
export function unregisterPools(metrics: PrometheusMetrics, owner: string): void {
  for (const name of [USED, LIMIT]) metrics.remove(name, ({ pool = '' }) => pool.replace(/\.[^.]*$/, '') === owner);
}
