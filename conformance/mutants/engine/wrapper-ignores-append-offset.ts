import { patchOffsetAndEpoch } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'appends at the next offset regardless of the given offset (a wrapper)',
  incident:
    'KAFKA-15213: Raft could append records at a different offset than the controller expected, until appends were changed to name their offset and fail on a mismatch',
  stage: 'engine',
  caughtBy: 'SHARD-004',
  // in SHARD-290, the resent bytes carry the offset that the mutant patched in
  alsoFails: ['SHARD-290'],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({
      append: async (batches, options) => {
        const { end } = writer.offsets();
        if (batches.length === 1 && batches[0] !== undefined && batches[0].length > 61 && options.base !== end)
          patchOffsetAndEpoch(batches[0], end, 0);
        return writer.append(batches, batches.length === 1 ? { ...options, base: end } : options);
      },
    })),
};

export default mutant.definition;
