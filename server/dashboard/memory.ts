import type { MemoryStatus } from '../src/memory/memory-account.ts';
import type { NodeStatus } from '../src/node/readiness.ts';
import { useJson } from './api.ts';
import { size } from './format.ts';
import { foldedCard, note, table, type View } from './layout.ts';

export function MemoryCard(): View {
  const memory = useJson<NodeStatus>('status.json').data?.memory;
  return memory && describe(memory);
}

function describe({ totalBytes, residentBytes, pools, heaps, unexplainedBytes }: MemoryStatus): View {
  const parts: MemoryStatus['pools'] = [
    ...pools,
    ...heaps.map(({ thread, heapBytes }) => ({ name: `heap of ${thread}`, usedBytes: heapBytes })),
    { name: 'unexplained', usedBytes: unexplainedBytes },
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
