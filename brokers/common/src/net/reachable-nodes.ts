import type { ClusterNode, StorageAdapter } from '@robustmq/core';

/**
 * The nodes that are up and can reach each other. An isolated node has disconnected its clients, so brokers treat it as
 * down.
 */
export function reachableNodes(storage: Pick<StorageAdapter, 'placement'>): readonly ClusterNode[] {
  return storage.placement.nodes().filter(({ isCutOff }) => isCutOff !== true);
}

/** The ids of the {@link reachableNodes}, without `self`. */
export function otherNodeIds(storage: Pick<StorageAdapter, 'placement'>, self: number): number[] {
  return reachableNodes(storage).flatMap(({ id }) => (id === self ? [] : id));
}
