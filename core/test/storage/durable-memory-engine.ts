import { type EngineCapabilities, type EngineDefinition, isStorageError, StorageError } from '@robustmq/core';
import memoryEngine from '@robustmq/engine-memory';

/**
 * A memory engine that claims to be durable, for tests that crash only the storage layer above it. A missing segment is
 * reported as never having existed.
 */
export function durableMemoryEngine(claims: Partial<EngineCapabilities> = {}): EngineDefinition {
  const memory = memoryEngine as EngineDefinition;
  return {
    ...memory,
    capabilities: { ...memory.capabilities, durability: 'fsync', ...claims },
    open: async (ctx) => {
      const engine = await memory.open(ctx);
      const recover = engine.recover.bind(engine);
      engine.recover = (id, options) =>
        recover(id, options).catch((error: unknown) => {
          throw isStorageError(error, 'SEGMENT_LOST') ? new StorageError('SEGMENT_UNKNOWN', error.message) : error;
        });
      return engine;
    },
  };
}
