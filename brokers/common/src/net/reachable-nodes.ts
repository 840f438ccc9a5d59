import type { ClusterNode, StorageAdapter } from '@robustmq/core';

/** The nodes that are up and reach each other. One that is cut off has sent its clients away, so brokers treat it like one that is down. */
export function reachableNodes(storage: Pick<StorageAdapter, 'nodes'>): readonly ClusterNode[] {
  return (storage.nodes?.() ?? []).filter(({ isCutOff }) => isCutOff !== true);
}
