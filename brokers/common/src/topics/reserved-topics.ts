import type { StorageAdapter } from '@robustmq/core';

const reserved = new WeakMap<StorageAdapter, Set<string>>();

/** Records the topics that a broker of this node is configured to use, and may not have created yet. */
export function reserveTopics(storage: StorageAdapter, names: readonly string[]): void {
  reserved.set(storage, new Set([...(reserved.get(storage) ?? []), ...names]));
}

export function isReservedTopic(storage: StorageAdapter, name: string): boolean {
  return reserved.get(storage)?.has(name) === true;
}
