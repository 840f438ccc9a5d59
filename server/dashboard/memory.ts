import type { MemoryStatus } from '../src/memory/memory-account.ts';
import type { NodeStatus } from '../src/node/readiness.ts';
import { useJson } from './api.ts';
import { size } from './format.ts';
import { foldedCard, note, table, type View } from './layout.ts';

export function MemoryCard(): View {
  const memory = useJson<NodeStatus>('status.json').data?.memory;
  return memory && describe(memory);
}

function describe(memory: MemoryStatus): View {
  const { totalBytes, residentBytes, pools, heaps, unexplainedBytes, mappedFileBytes = 0 } = memory;
  const parts: MemoryStatus['pools'] = [
    ...pools,
    ...heaps.map(({ thread, heapBytes }) => ({ name: `heap of ${thread}`, usedBytes: heapBytes })),
    { name: 'unexplained', usedBytes: unexplainedBytes },
    ...(mappedFileBytes > 0 ? [{ name: 'of that, mapped files', usedBytes: mappedFileBytes }] : []),
  ];
  return foldedCard(
    'Pools and heaps',
    note(`${size(residentBytes)} resident${totalBytes === undefined ? '' : ` of ${size(totalBytes)}`}`),
    table(parts, {
      Part: ({ name }) => name,
      Used: ({ usedBytes }) => size(usedBytes),
      Limit: ({ limitBytes }) => (limitBytes === undefined ? '' : size(limitBytes)),
    }),
  );
}
