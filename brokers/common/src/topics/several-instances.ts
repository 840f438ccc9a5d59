import type { StorageAdapter } from '@robustmq/core';

const known = new WeakSet<object>();

/**
 * Whether user topics have been seen on more than one engine instance. If not, a client gains nothing from passing a
 * store that is down. May scan all topics, so call it only when something has to wait.
 */
export function usesSeveralInstances(storage: Pick<StorageAdapter, 'topics'>): boolean {
  if (known.has(storage)) return true;
  const instances = new Set<string>();
  for (const { internal, settings } of storage.topics()) if (!internal) instances.add(settings.engine);
  if (instances.size > 1) known.add(storage);
  return instances.size > 1;
}
