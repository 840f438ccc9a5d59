import { StorageError } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'looks up segments in a plain object, which has inherited keys',
  incident:
    'medea #56: a store kept its keys in a plain object, and found a key named constructor that was never stored',
  stage: 'engine',
  caughtBy: 'SHARD-300',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const refuseKnown = (id: string): void => {
      if (id in {}) throw new StorageError('SEGMENT_EXISTS', 'the segment already exists', { where: id });
    };
    return {
      create: async (id, options) => {
        refuseKnown(id);
        return await engine.create(id, options);
      },
      ingest: async (id, options, batches) => {
        refuseKnown(id);
        return await engine.ingest(id, options, batches);
      },
    };
  }),
};

export default mutant.definition;
