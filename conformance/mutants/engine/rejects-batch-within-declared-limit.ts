import { StorageError } from '@robustmq/core';
import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'rejects batches below its declared maximum size',
  incident:
    'Inconsistently enforced limits (Tansu and max.message.bytes): the topic setting is accepted, but the message is rejected',
  stage: 'engine',
  caughtBy: 'SHARD-120',
  // SHARD-121 appends two batches of the maximum size
  alsoFails: ['SHARD-121'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: async (batches, options) => {
      if (batches.some(({ length }) => length > 4_000_000))
        throw new StorageError('BATCH_TOO_LARGE', 'The batch is too large');
      return await writer.append(batches, options);
    },
  })),
};

export default mutant.definition;
