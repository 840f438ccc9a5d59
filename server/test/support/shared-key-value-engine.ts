import { defineKeyValueEngine } from '../../../engines/key-value/src/index.ts';
import { MemoryStore } from '../../../engines/key-value/test/memory-store.ts';

export const stores = new Map<string, MemoryStore>();

/** All instances of this process with the same `path` share one store. */
export default defineKeyValueEngine<{ path: string }>({
  name: 'shared-key-value',
  version: '1.0.0',
  durability: 'object-store',
  shared: true,
  maxBatchBytes: 4 * 1024 * 1024,
  configSchema: { properties: { path: { type: 'string' } } },
  open: ({ config: { path } }) => stores.get(path) ?? stores.set(path, new MemoryStore()).get(path),
});
