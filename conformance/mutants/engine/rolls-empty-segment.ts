import { StorageError } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

/** Budget shared by all segments, large enough for the largest append. */
const BUDGET_BYTES = 2 * MEMORY_ENGINE.capabilities.maxBatchBytes + 1024 * 1024;

export const mutant: Mutant = {
  name: 'requests a roll of an empty segment',
  incident:
    'KAFKA-6388: an index with no space for any entry was full immediately, so the empty segment was rolled into a new one with the same name, which already existed',
  stage: 'engine',
  caughtBy: 'SHARD-289',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    let bytes = 0;
    return writerOverrides(engine, (writer) => ({
      append: async (batches, options) => {
        const more = batches.reduce((sum, { length }) => sum + length, bytes);
        if (more > BUDGET_BYTES) throw new StorageError('SEGMENT_MUST_ROLL', 'The byte budget is used up');
        bytes = more;
        return await writer.append(batches, options);
      },
    }));
  }),
};

export default mutant.definition;
