import { isStorageError } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'lets the last of several concurrent ingests win',
  incident:
    'VersityGW #2288: with a conditional put implemented as a check followed by a put, 2 to 32 of 32 racing writers were told that they had won',
  stage: 'engine',
  caughtBy: 'SHARD-271',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: async (id, options, batches) => {
      const free = (await engine.list({ prefix: id, limit: 1 }))[0] !== id;
      const all: Uint8Array[] = [];
      for await (const chunk of batches) all.push(chunk);
      try {
        return await engine.ingest(id, options, toAsyncIterable(all));
      } catch (error) {
        if (!free || !isStorageError(error, 'SEGMENT_EXISTS')) throw error;
        await engine.delete(id);
        return await engine.ingest(id, options, toAsyncIterable(all));
      }
    },
  })),
};

async function* toAsyncIterable(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

export default mutant.definition;
