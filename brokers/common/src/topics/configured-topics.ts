import type { StorageAdapter } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal';

class ReservedTopics extends Set<string> {}

/** Records the topics that a broker of this node is configured to use, and may not have created yet. */
export function reserveTopics(storage: StorageAdapter, names: readonly string[]): void {
  const services = servicesOf(storage);
  services.set(ReservedTopics, new ReservedTopics([...(services.get(ReservedTopics) ?? []), ...names]));
}

export function isReservedTopic(storage: StorageAdapter, name: string): boolean {
  return servicesOf(storage).get(ReservedTopics)?.has(name) === true;
}
