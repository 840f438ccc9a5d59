import { StorageError } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'refuses to ingest a segment that compaction left empty',
  incident: 'Pulsar #6795: compaction failed if every key had been deleted, so readers kept receiving all the records',
  stage: 'engine',
  caughtBy: 'SHARD-065',
  alsoFails: ['SHARD-306'],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: async (id, options, batches) => {
      const result = await engine.ingest(id, options, batches);
      if (result.bytes > 0) return result;
      await engine.delete(id);
      throw new StorageError('INVALID_ARGUMENT', 'The segment is empty');
    },
  })),
};

export default mutant.definition;
