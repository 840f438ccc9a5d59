import { isStorageError } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'reports a lost segment as empty',
  incident:
    'BookKeeper #2612, BP-46: a replica with a wiped disk returned "no such entry", and acknowledged entries were dropped',
  stage: 'engine',
  caughtBy: 'SHARD-024',
  // a memory engine also reports a deleted or never-created segment as lost
  alsoFails: ['SHARD-053', 'SHARD-100'],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    recover: (id, options) =>
      engine.recover(id, options).catch((error: unknown) => {
        if (isStorageError(error, 'SEGMENT_LOST')) return { end: 0 };
        throw error;
      }),
  })),
};

export default mutant.definition;
