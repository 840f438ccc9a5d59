import type { MemoryStatus } from '../../server/src/memory/memory-account.ts';

/** A node's memory account, in MB unless another unit is given. Files and buffers overlap with the rest. */
export async function memoryParts(adminPort: number, unit = 1e6): Promise<Record<string, number>> {
  const response = await fetch(`http://127.0.0.1:${adminPort}/status.json`);
  const { memory }: { memory: MemoryStatus } = await response.json();
  return Object.fromEntries([
    ['resident', memory.residentBytes / unit],
    ...memory.pools.map(({ name, usedBytes }) => [name, usedBytes / unit]),
    ...memory.heaps.map(({ thread, heapBytes }) => [`heap of ${thread}`, heapBytes / unit]),
    ['unexplained', memory.unexplainedBytes / unit],
    ['mapped files', (memory.mappedFileBytes ?? 0) / unit],
    ...memory.heaps.map(({ thread, bufferBytes }) => [`buffers of ${thread}`, bufferBytes / unit]),
  ]);
}

export function describeParts(parts: Readonly<Record<string, number>>): string {
  return Object.entries(parts)
    .flatMap(([name, size]) => (size < 1 ? [] : `${name} ${size.toFixed(0)}`))
    .join(', ');
}
